package proc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// How a process is stopped.
const (
	outputLinger  = time.Second // for output that is still in the pipe when a process has ended
	outputBufSize = 32 << 10    // bytes
	maxBusyTries  = 50
	busyPause     = 20 * time.Millisecond
)

const usualTimerSlackNS = 50_000 // the Linux default; see prctl(2)

// Command is what to run: a release's run command, a hook or an exec health check.
type Command struct {
	Argv   []string
	Dir    string
	Env    []string
	Out    io.Writer // standard output and error; writes must not fail
	Std    *Stdio    // replaces Out if not nil
	TreeID uint64    // the process tree to join; 0: a new one
	Log    *slog.Logger

	// Apart keeps the command out of the app's trees, so that no switch or stop of a release ends it. See ApartFrom.
	Apart bool
	// JoinsRunningTree is set if a release runs in TreeID. RunToEnd then kills only the command's process group.
	JoinsRunningTree bool

	User   string          // the user to run as; see LookUpUser
	Limits starling.Limits // resource limits
	// BeforeBind is called before a kept process binds one of its shared ports, and returns KeeperOrder.Ours anew. It may be nil.
	BeforeBind func(sockets.Binding) []uint64
	// InScope is set in a keeper whose own scope was given Limits.
	InScope bool

	Secrets []byte // lines that are masked before they reach Out

	Entrance *Entrance // nil: none
	Launcher *Launcher // nil: the command runs on the host

	// Signal is sent to the processes that remain when the first one exits. They are killed after Grace. Hooks and checks
	// use zero: their process group is killed at once, and processes that have left it run until the release stops.
	Signal unix.Signal
	Grace  time.Duration
	// MainOnly sends Signal to the first process alone. The others get it when that one has exited.
	MainOnly bool
}

// Process is a running command with all that it has started. The first process leads a group of its own. It
// dies with the agent: the kernel kills it when the thread that started it ends (PR_SET_PDEATHSIG),
// and that thread is held for as long as the process lives.
type Process struct {
	Pid    int
	Tree   Tree
	Exited chan struct{} // closed when the first process has ended
	Done   chan struct{} // closed when its remaining processes and its output are cleaned up too
	Err    error         // the first process's exit error; read after Done

	Keeper *keeperLink // nil: it is a direct child of this process

	stopSignal unix.Signal // see Launcher
	launched   bool        // the first process is a Launcher
	mainOnly   bool        // see Command
	limited    bool        // its own cgroup enforces its limits

	ending sync.Once
	left   int   // number of processes when the stop began; like Stuck, valid after ending has run
	Stuck  error // why some processes could not be killed
}

// Start starts c.
//
// It retries on ETXTBSY. A child that is being forked holds all of this process's descriptors until its exec. If one is
// the release's executable, open for writing, the kernel refuses to run that file (go.dev/issue/22315).
func Start(c Command) (*Process, error) {
	for tries := 1; ; tries++ {
		p, err := startOnce(c)
		if !errors.Is(err, unix.ETXTBSY) || tries == maxBusyTries {
			return p, err
		}
		time.Sleep(busyPause)
	}
}

func startOnce(c Command) (*Process, error) {
	if len(c.Argv) == 0 {
		return nil, errors.New("start: the command is empty")
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Argv[0], err)
	}
	app := ValueOf(c.Env, EnvAppDir)
	if c.Apart {
		app = ApartFrom(app)
	}
	p := &Process{Tree: Tree{App: app, TreeID: c.TreeID}, Exited: make(chan struct{}), Done: make(chan struct{}), mainOnly: c.MainOnly}
	if c.Launcher != nil {
		p.launched, p.mainOnly, p.stopSignal = true, true, c.Launcher.StopSignal
	}
	if p.Tree.TreeID == 0 {
		p.Tree.TreeID = NewTree(app)
	}
	scopeKills := c.scopeKills(app)
	started := make(chan error)
	go c.inParentThread(func() {
		cmd, err := fault.Try(func() (*exec.Cmd, error) { return p.launch(c.launched(), w) })
		w.Close()
		started <- err
		if err != nil {
			r.Close()
			return
		}
		copied := make(chan struct{})
		go func() {
			defer close(copied)
			if err := fault.Catch(func() { copyOutput(c.Out, r, c.Secrets) }); err != nil {
				c.logPanic(err)
				_, _ = io.Copy(io.Discard, r) // keep draining the pipe, or the process would block forever
			}
		}()
		var killed <-chan bool
		if scopeKills != nil { // the kernel kills one process, and the rest must follow
			killed = p.watchMemory(c, scopeKills)
		} else if c.Limits.MemoryMB > 0 && !p.limited {
			killed = p.watchMemory(c, func() bool { return p.usesMoreThan(c.Limits.MemoryMB) })
		}
		awaitExit(p.Pid)
		close(p.Exited)
		starved := killed != nil && <-killed || scopeKills != nil && scopeKills() || p.Tree.oomKilled() // before the cgroup is removed
		c.logPanic(fault.Catch(func() { p.clear(c) }))                                                  // the first process is not reaped yet, so its group ID cannot be reused
		p.Err = c.explain(cmd.Wait())
		// A surviving process may still hold the pipe.
		_ = r.SetReadDeadline(time.Now().Add(outputLinger)) // a pipe supports deadlines
		<-copied
		r.Close()
		p.Err = c.explainOOM(p.Err, starved)
		close(p.Done)
	})
	if err := <-started; err != nil {
		return nil, c.explain(fmt.Errorf("start %s: %w", c.Argv[0], c.explainStart(err)))
	}
	return p, nil
}

// inParentThread calls do on one OS thread, because PR_SET_PDEATHSIG is about the thread that forks.
func (c *Command) inParentThread(do func()) {
	if c.User != "" { // the thread may enter a view
		_ = inSpareThread(func() error { do(); return nil })
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	do()
}

// launch starts the first process, in its own cgroup if possible, and marks it as part of the tree.
func (p *Process) launch(c Command, out *os.File) (*exec.Cmd, error) {
	who, err := LookUpUser(c.User)
	if err == nil {
		err = chownPipes(who, out, c.Std)
	}
	if err == nil {
		err = enterView(who, ValueOf(c.Env, EnvAppDir))
	}
	if err == nil { // apps must not inherit this process's timer slack
		err = unix.Prctl(unix.PR_SET_TIMERSLACK, usualTimerSlackNS, 0, 0, 0)
	}
	if err != nil {
		return nil, err
	}
	file := program(c.Argv[0], c.Dir, c.Env)
	start := func(group *os.File, held bool) (*exec.Cmd, error) {
		cmd := exec.Command(file, c.Argv[1:]...)
		cmd.Args[0] = c.Argv[0]
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.Dir, c.Env, out, out
		if c.Std != nil {
			cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Std.In, c.Std.Out, c.Std.Err
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, Ptrace: held}
		if c.Std != nil && c.Std.Terminal { // a session's leader also leads a group
			cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Setsid, cmd.SysProcAttr.Setctty = false, true, true
		}
		if group != nil {
			cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(group.Fd())
		}
		if c.Entrance != nil && (os.Geteuid() == 0 || c.Entrance.taken != nil) && cmd.Err == nil {
			low := func(port uint16) bool { return port < 1024 }
			a := enterOptions{Call: c.Entrance.Call, User: who, Serves: slices.ContainsFunc(PortsOf(c.Env), low), OpenFiles: c.Limits.OpenFiles}
			return cmd, startEntered(cmd, c.Entrance, a, func(pid int) { p.Pid = pid; p.Tree.mark(pid) })
		}
		cmd.SysProcAttr.Credential = who
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		p.Pid = cmd.Process.Pid
		if held {
			awaitTraceStop(p.Pid)
		}
		p.Tree.mark(p.Pid)
		err := p.limit(cmd, &c)
		if held && err == nil {
			detachTrace(p.Pid)
		}
		return cmd, err
	}
	grouped := c.Limits.MemoryMB > 0 || c.Limits.CPU > 0
	if c.InScope && c.Limits.CPU > 0 && !scopeLimits(p.Tree.App, "cpu.max") {
		return nil, errNoCPULimit
	}
	if grouped && c.Signal != 0 && !c.InScope {
		if group := p.Tree.enterLimited(c.Limits); group != nil {
			defer group.Close()
			p.limited = true
			return start(group, false)
		}
		if c.Limits.CPU > 0 {
			return nil, errNoCPULimit
		}
	}
	if c.Signal != 0 {
		if group := p.Tree.enterCgroup(cgroupOf(p.Tree.App)); group != nil {
			cmd, err := start(group, false)
			group.Close()
			if err == nil {
				return cmd, nil
			}
			p.Tree.LeaveCgroups() // the cgroup may have caused the failure, so retry without it
		}
	}
	if c.Entrance == nil && canTrace(c.Dir, file) {
		if cmd, err := start(nil, true); err == nil {
			return cmd, nil
		}
	}
	return start(nil, false)
}

// chownPipes makes a command's user the owner of its pipes, so that it can open them by name, such as /dev/stderr.
func chownPipes(who *syscall.Credential, out *os.File, std *Stdio) error {
	if who == nil {
		return nil
	}
	files := []*os.File{out}
	if std != nil {
		files = append(files, std.In, std.Out, std.Err)
	}
	for _, f := range files {
		if err := f.Chown(int(who.Uid), int(who.Gid)); err != nil {
			return err
		}
	}
	return nil
}

// limit sets the resource limits of a new process, and kills it if that fails.
func (p *Process) limit(cmd *exec.Cmd, c *Command) error {
	err := limitProcess(p.Pid, c.Limits)
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // only reaps it; err is reported
	}
	return err
}

// canTrace reports whether a program can be stopped with ptrace before its first instruction, so that it cannot fork
// before it is marked. Unless root traces it, a program with setuid, setgid or file capabilities would lose those
// privileges.
func canTrace(dir, file string) bool {
	if os.Geteuid() == 0 {
		return true
	}
	if !filepath.IsAbs(file) {
		file = filepath.Join(dir, file)
	}
	st, err := os.Stat(file)
	if err != nil || st.Mode()&(os.ModeSetuid|os.ModeSetgid) != 0 {
		return false
	}
	_, err = unix.Getxattr(file, "security.capability", nil)
	return err != nil
}

// awaitTraceStop waits until a traced process has stopped or exited.
func awaitTraceStop(pid int) {
	for errors.Is(unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
}

// detachTrace resumes a traced process. Only the thread that started it may call this.
func detachTrace(pid int) {
	if err := unix.PtraceDetach(pid); err != nil {
		_ = unix.Kill(pid, unix.SIGKILL) // it is already dead, or would stay stopped forever
	}
}

// clear ends what the first process has left behind.
func (p *Process) clear(c Command) {
	if c.Signal != 0 {
		p.end(c.Signal, c.Grace)
		return
	}
	_ = unix.Kill(-p.Pid, unix.SIGKILL) // the group is usually empty by now
}

// end stops all processes, once. Concurrent callers wait for the first.
func (p *Process) end(ask unix.Signal, grace time.Duration) {
	p.ending.Do(func() {
		if p.Keeper != nil {
			p.endKept(ask, grace)
			return
		}
		if p.stopSignal != 0 && ask != unix.SIGKILL {
			ask = p.stopSignal
		}
		if p.mainOnly && !p.Ended() { // it is not reaped before this returns, so its PID cannot be reused
			due := time.Now().Add(grace)
			p.signalMain(ask, grace/2)
			select {
			case <-p.Exited:
			case <-time.After(time.Until(due)):
			}
			grace = time.Until(due)
		}
		if p.left, p.Stuck = p.Tree.End(ask, grace); p.launched {
			p.left = 0 // only the network's processes outlive a container
		}
		p.Tree.LeaveCgroups()
	})
}

// awaitExit waits for pid to end, without reaping it.
func awaitExit(pid int) {
	for {
		err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

func copyOutput(to io.Writer, r *os.File, secrets []byte) {
	whole := applog.NewLines(to)
	defer whole.Close()
	dst := applog.NewMaskWriter(whole, secrets)
	defer dst.Close()
	buf := make([]byte, outputBufSize)
	for {
		n, err := r.Read(buf)
		if n > 0 {
			_, _ = dst.Write(buf[:n]) // writes of Command.Out do not fail
		}
		if err != nil {
			return // the end, or the deadline set once the process had ended
		}
	}
}

// Stop sends the signal ask, and kills the processes that remain after grace. It returns when all have exited, or with
// an error if some cannot be killed.
func (p *Process) Stop(ask unix.Signal, grace time.Duration) error {
	p.end(ask, grace)
	if p.Stuck != nil {
		return p.Stuck
	}
	<-p.Done
	return nil
}

// Pids lists the processes that p has started, whatever session they are in, and itself.
func (p *Process) Pids() []int {
	all, err := p.Tree.Look()
	if err != nil {
		return []int{p.Pid} // descendants cannot be found without /proc
	}
	return all
}

// Ended reports whether the first process has exited.
func (p *Process) Ended() bool { return broadcast.Closed(p.Exited) }

// program resolves a command name in the command's own PATH. A name that has a slash or is not found is returned
// unchanged, and exec.Command then searches the agent's PATH for the latter.
func program(name, dir string, env []string) string {
	if strings.Contains(name, "/") {
		return name
	}
	for _, place := range filepath.SplitList(ValueOf(env, "PATH")) {
		if !filepath.IsAbs(place) {
			place = filepath.Join(dir, place)
		}
		file := filepath.Join(place, name)
		if st, err := os.Stat(file); err == nil && !st.IsDir() && st.Mode()&0o111 != 0 {
			return file
		}
	}
	return name
}

// logPanic logs a recovered panic of the supervising code. The process keeps running.
func (c *Command) logPanic(err error) {
	if c.Log != nil {
		fault.Log(c.Log, err)
	}
}

// RunToEnd runs c until it exits or ctx ends, when its group is killed. Its output
// also goes to out, if not nil.
func RunToEnd(ctx context.Context, what string, c Command, out io.Writer) error {
	var last applog.Tail
	c.Out = &last
	if out != nil {
		c.Out = io.MultiWriter(out, &last)
	}
	p, err := Start(c)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	select {
	case <-p.Done:
	case <-ctx.Done():
		if !c.JoinsRunningTree {
			_ = p.Stop(unix.SIGKILL, 0) // the timeout is what is reported
		} else if p.Ended() || unix.Kill(-p.Pid, unix.SIGKILL) == nil {
			select {
			case <-p.Done:
			case <-time.After(killTimeout): // it ends with the release
			}
		}
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return applog.WithOutput(fmt.Errorf("%s: %q timed out and was killed", what, c.Argv), &last)
		}
		return fmt.Errorf("%s: %w", what, ctx.Err())
	}
	if p.Err != nil {
		return applog.WithOutput(fmt.Errorf("%s: %q: %w", what, c.Argv, p.Err), &last)
	}
	return nil
}

// Stdio holds the standard streams of an interactive command.
type Stdio struct {
	In, Out, Err *os.File
	Terminal     bool // In becomes its controlling terminal
}

var ErrExited = errors.New("the process has exited")

// ExitError says how a release's first process has ended.
func ExitError(p *Process) error {
	if unrun, ok := errors.AsType[startError](p.Err); ok {
		return unrun
	}
	if p.Err != nil {
		return fmt.Errorf("%w: %w", ErrExited, p.Err)
	}
	if p.left > 0 {
		return fmt.Errorf("%w: exit status 0, and the background processes it left (%d) were stopped: run the program in the foreground", ErrExited, p.left)
	}
	return fmt.Errorf("%w: exit status 0", ErrExited)
}
