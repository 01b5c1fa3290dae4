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
	"github.com/starlingdeploy/starling/pkg/starling"
)

// How a process is stopped.
const (
	outputLinger  = time.Second // for output that is still in the pipe when a process has ended
	outputBufSize = 32 << 10    // bytes
	maxBusyTries  = 50
	busyPause     = 20 * time.Millisecond
)

const usualTimerSlackNS = 50_000 // Linux's own, see prctl(2)

// Command is what to run: a release's run command, a hook or an exec health check.
type Command struct {
	Argv   []string
	Dir    string
	Env    []string
	Out    io.Writer // standard output and error; writes must not fail
	Std    *Stdio    // in place of out; nil: none
	TreeID uint64    // that the processes belong to; 0: a new one
	Log    *slog.Logger

	// JoinsRunningTree is set if a release runs in TreeID. RunToEnd then kills only the command's process group.
	JoinsRunningTree bool

	User   string          // that it runs as; see lookUpUser
	Limits starling.Limits // of what it may take
	// DataLimitMB is the RLIMIT_DATA of each process; zero: none. See LimitEachProcessWithoutCgroups.
	DataLimitMB int64
	// BeforeBind is called before a kept process binds one of its shared ports, and returns KeeperOrder.Ours anew. It may be nil.
	BeforeBind func(sockets.Binding) []uint64
	// InScope is set in a keeper whose own scope was given Limits.
	InScope bool

	Secrets []byte // lines that are masked before they reach out

	Entrance *Entrance // nil: none
	Launcher *Launcher // nil: the command runs on the host

	// Signal is the signal that asks what the first process leaves behind to end, which is killed after grace. Zero
	// is for hooks and checks: their group is killed at once, and what has left it stays until the release ends.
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
	Done   chan struct{} // closed when nothing is left of it
	Err    error         // how the first process ended; read after done

	Keeper *keeperLink // that holds it; nil: this agent does

	stopSignal unix.Signal // see Launcher
	mainOnly   bool        // see Command
	limited    bool        // its own cgroup enforces its limits

	ending sync.Once
	left   int   // processes that were there when ending began; read after that, as is stuck
	Stuck  error // why some do not end
}

// Start starts c.
//
// A process that this one is just forking holds, until its exec, what was open at
// the time, perhaps a file of the release for writing; then the kernel refuses to
// run that file (go.dev/issue/22315), and it is tried again.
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
	p := &Process{Tree: Tree{App: app, TreeID: c.TreeID}, Exited: make(chan struct{}), Done: make(chan struct{}), mainOnly: c.MainOnly}
	if c.Launcher != nil {
		p.mainOnly, p.stopSignal = true, c.Launcher.StopSignal
	}
	if p.Tree.TreeID == 0 {
		p.Tree.TreeID = NewTree(app)
	}
	scopeKills := c.scopeKills(app)
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // PR_SET_PDEATHSIG is about this thread
		defer runtime.UnlockOSThread()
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
				c.met(err)
				_, _ = io.Copy(io.Discard, r) // or the process would wait for ever; it ends as copyOutput does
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
		starved := killed != nil && <-killed || scopeKills != nil && scopeKills() || p.Tree.ranOut() // as long as its cgroup is there
		c.met(fault.Catch(func() { p.clear(c) }))                                                    // the first process is not yet reaped: its number cannot name another group
		p.Err = c.explain(cmd.Wait())
		// Something that was not ended may still hold the pipe.
		_ = r.SetReadDeadline(time.Now().Add(outputLinger)) // a pipe supports deadlines
		<-copied
		r.Close()
		p.Err = c.blame(p.Err, starved)
		close(p.Done)
	}()
	if err := <-started; err != nil {
		return nil, c.explain(fmt.Errorf("start %s: %w", c.Argv[0], err))
	}
	return p, nil
}

// launch starts the first process, in a cgroup of its own if there may be one, and marks it.
func (p *Process) launch(c Command, out *os.File) (*exec.Cmd, error) {
	who, err := LookUpUser(c.User)
	if err == nil {
		err = lend(who, out, c.Std)
	}
	if err == nil { // what this process does with its own timers is not for apps, which take it over from this thread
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
		if group != nil {
			cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(group.Fd())
		}
		if c.Entrance != nil && (os.Geteuid() == 0 || c.Entrance.taken != nil) && cmd.Err == nil {
			low := func(port uint16) bool { return port < 1024 }
			a := arrival{Call: c.Entrance.Call, User: who, Serves: slices.ContainsFunc(PortsOf(c.Env), low), OpenFiles: c.Limits.OpenFiles, DataLimitMB: c.DataLimitMB}
			return cmd, startEntered(cmd, c.Entrance, a, func(pid int) { p.Pid = pid; p.Tree.mark(pid) })
		}
		cmd.SysProcAttr.Credential = who
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		p.Pid = cmd.Process.Pid
		if held {
			awaitHeld(p.Pid)
		}
		p.Tree.mark(p.Pid)
		err := p.limit(cmd, &c)
		if held && err == nil {
			letGo(p.Pid)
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
			p.Tree.LeaveCgroups() // perhaps it failed for its sake
		}
	}
	if c.Entrance == nil && mayBeHeld(c.Dir, file) {
		if cmd, err := start(nil, true); err == nil {
			return cmd, nil
		}
	}
	return start(nil, false)
}

// lend makes a command's pipes its user's, who may then open them by name, as /dev/stderr.
func lend(who *syscall.Credential, out *os.File, std *Stdio) error {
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

// limit sets the limits of a process that has just started. One that cannot have them does not run.
func (p *Process) limit(cmd *exec.Cmd, c *Command) error {
	err := errors.Join(limitProcess(p.Pid, c.Limits), limitData(p.Pid, c.DataLimitMB))
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was never the release
	}
	return err
}

// mayBeHeld reports whether a program may be held, as by a debugger, before its first instruction, so that it cannot start
// anything before it is marked. One that changes its user or gets capabilities would do without them.
func mayBeHeld(dir, file string) bool {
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

// awaitHeld waits until a process that is to be held is, or has been killed.
func awaitHeld(pid int) {
	for errors.Is(unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
}

// letGo lets a held process run. Only the thread that has started it may do that.
func letGo(pid int) {
	if err := unix.PtraceDetach(pid); err != nil {
		_ = unix.Kill(pid, unix.SIGKILL) // it has been killed already, or would be held for good
	}
}

// clear ends what the first process has left behind.
func (p *Process) clear(c Command) {
	if c.Signal != 0 {
		p.end(c.Signal, c.Grace)
		return
	}
	_ = unix.Kill(-p.Pid, unix.SIGKILL) // mostly nobody is left to hear it
}

// end has all processes end, once: who comes second waits for the first.
func (p *Process) end(ask unix.Signal, grace time.Duration) {
	p.ending.Do(func() {
		if p.Keeper != nil {
			p.endKept(ask, grace)
			return
		}
		if p.stopSignal != 0 && ask != unix.SIGKILL {
			ask = p.stopSignal
		}
		if p.mainOnly && !p.Ended() { // it is not reaped before this returns, so its number is still its own
			due := time.Now().Add(grace)
			_ = unix.Kill(p.Pid, ask) // if this fails, End reports the process
			select {
			case <-p.Exited:
			case <-time.After(grace):
			}
			grace = time.Until(due)
		}
		p.left, p.Stuck = p.Tree.End(ask, grace)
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

// Stop asks all processes to end by a signal, and kills those that are still there after grace. It returns
// when they are gone; an error says which cannot be killed.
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
		return []int{p.Pid} // without /proc nobody asks further
	}
	return all
}

// Ended reports whether the first process has exited.
func (p *Process) Ended() bool {
	select {
	case <-p.Exited:
		return true
	default:
		return false
	}
}

// program returns the file that a command's name stands for: looked for where the command's own PATH says,
// else where the agent's does. A name with a slash stands for itself.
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

// met logs a fault in what is done beside a process, which goes on.
func (c *Command) met(err error) {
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
			case <-time.After(killWithin): // it ends with the release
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

// Stdio are the files of a command that talks to somebody.
type Stdio struct{ In, Out, Err *os.File }

var ErrExited = errors.New("the process has exited")

// ExitError says how a release's first process has ended.
func ExitError(p *Process) error {
	if unrun, ok := errors.AsType[unrunError](p.Err); ok {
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
