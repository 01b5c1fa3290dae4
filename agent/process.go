package agent

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling"
)

// How a process is stopped.
const (
	outputLinger  = time.Second // for output that is still in the pipe when a process has ended
	outputBufSize = 32 << 10    // bytes
	maxBusyTries  = 50
	busyPause     = 20 * time.Millisecond
)

const usualTimerSlackNS = 50_000 // Linux's own, see prctl(2)

// command is what to run: a release's run command, a hook or an exec health check.
type command struct {
	argv []string
	dir  string
	env  []string
	out  io.Writer // standard output and error; writes must not fail
	std  *stdio    // in place of out; nil: none
	tree uint64    // that the processes belong to; 0: a new one
	log  *slog.Logger

	user   string          // that it runs as; see lookUpUser
	limits starling.Limits // of what it may take

	secrets []byte // lines that are masked before they reach out

	entrance *entrance // nil: none

	// ask is the signal that asks what the first process leaves behind to end, which is killed after grace. Zero
	// is for hooks and checks: their group is killed at once, and what has left it stays until the release ends.
	ask   unix.Signal
	grace time.Duration
}

// process is a running command with all that it has started. The first process leads a group of its own. It
// dies with the agent: the kernel kills it when the thread that started it ends (PR_SET_PDEATHSIG),
// and that thread is held for as long as the process lives.
type process struct {
	pid    int
	kin    kin
	exited chan struct{} // closed when the first process has ended
	done   chan struct{} // closed when nothing is left of it
	err    error         // how the first process ended; read after done

	keeper *keeperLink // that holds it; nil: this agent does

	ending sync.Once
	left   int   // processes that were there when ending began; read after that, as is stuck
	stuck  error // why some do not end
}

// startProcess starts c.
//
// A process that this one is just forking holds, until its exec, what was open at
// the time, perhaps a file of the release for writing; then the kernel refuses to
// run that file (go.dev/issue/22315), and it is tried again.
func startProcess(c command) (*process, error) {
	for tries := 1; ; tries++ {
		p, err := startOnce(c)
		if !errors.Is(err, unix.ETXTBSY) || tries == maxBusyTries {
			return p, err
		}
		time.Sleep(busyPause)
	}
}

func startOnce(c command) (*process, error) {
	if len(c.argv) == 0 {
		return nil, errors.New("start: the command is empty")
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.argv[0], err)
	}
	complaint := &complaint{}
	if c.limits.MemoryMB > 0 {
		c.out = io.MultiWriter(c.out, complaint)
	}
	app := valueOf(c.env, envAppDir)
	p := &process{kin: kin{app: app, tree: c.tree}, exited: make(chan struct{}), done: make(chan struct{})}
	if p.kin.tree == 0 {
		p.kin.tree = newTree(app)
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // PR_SET_PDEATHSIG is about this thread
		defer runtime.UnlockOSThread()
		cmd, err := try(func() (*exec.Cmd, error) { return p.launch(c, w) })
		w.Close()
		started <- err
		if err != nil {
			r.Close()
			return
		}
		copied := make(chan struct{})
		go func() {
			defer close(copied)
			if err := caught(func() { copyOutput(c.out, r, c.secrets) }); err != nil {
				c.met(err)
				_, _ = io.Copy(io.Discard, r) // or the process would wait for ever; it ends as copyOutput does
			}
		}()
		awaitExit(p.pid)
		close(p.exited)
		starved := p.kin.ranOut()            // as long as its cgroup is there
		c.met(caught(func() { p.clear(c) })) // the first process is not yet reaped: its number cannot name another group
		p.err = c.explain(cmd.Wait())
		// Something that was not ended may still hold the pipe.
		r.SetReadDeadline(time.Now().Add(outputLinger))
		<-copied
		r.Close()
		p.err = c.blame(p.err, starved, complaint.last)
		close(p.done)
	}()
	if err := <-started; err != nil {
		return nil, c.explain(fmt.Errorf("start %s: %w", c.argv[0], err))
	}
	return p, nil
}

// launch starts the first process, in a cgroup of its own if there may be one, and marks it.
func (p *process) launch(c command, out *os.File) (*exec.Cmd, error) {
	who, err := lookUpUser(c.user)
	if err == nil {
		err = lend(who, out, c.std)
	}
	if err == nil { // what this process does with its own timers is not for apps, which take it over from this thread
		err = unix.Prctl(unix.PR_SET_TIMERSLACK, usualTimerSlackNS, 0, 0, 0)
	}
	if err != nil {
		return nil, err
	}
	file := program(c.argv[0], c.dir, c.env)
	start := func(group *os.File, held, limited bool) (*exec.Cmd, error) {
		cmd := exec.Command(file, c.argv[1:]...)
		cmd.Args[0] = c.argv[0]
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.dir, c.env, out, out
		if c.std != nil {
			cmd.Stdin, cmd.Stdout, cmd.Stderr = c.std.in, c.std.out, c.std.err
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, Ptrace: held}
		if group != nil {
			cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(group.Fd())
		}
		if c.entrance != nil && (hearsCalls() || c.entrance.taken != nil) && cmd.Err == nil {
			low := func(port uint16) bool { return port < 1024 }
			a := arrival{Call: c.entrance.call, User: who, Serves: slices.ContainsFunc(portsOf(c.env), low), OpenFiles: c.limits.OpenFiles}
			if !limited {
				a.DataBytes = uint64(c.limits.MemoryMB) << 20
			}
			return cmd, startEntered(cmd, c.entrance, a, func(pid int) { p.pid = pid; p.kin.mark(pid) })
		}
		cmd.SysProcAttr.Credential = who
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		p.pid = cmd.Process.Pid
		if held {
			awaitHeld(p.pid)
		}
		p.kin.mark(p.pid)
		err := p.limit(cmd, c.limits, limited)
		if held && err == nil {
			letGo(p.pid)
		}
		return cmd, err
	}
	grouped := c.limits.MemoryMB > 0 || c.limits.CPU > 0
	if grouped && c.ask != 0 {
		if group := p.kin.enterLimited(c.limits); group != nil {
			defer group.Close()
			return start(group, false, true)
		}
		if c.limits.CPU > 0 {
			return nil, errNoCPULimit
		}
	}
	if c.ask != 0 {
		if group := p.kin.enterCgroup(cgroupOf(p.kin.app)); group != nil {
			cmd, err := start(group, false, false)
			group.Close()
			if err == nil {
				return cmd, nil
			}
			p.kin.leaveCgroups() // perhaps it failed for its sake
		}
	}
	if c.entrance == nil && mayBeHeld(c.dir, file) {
		if cmd, err := start(nil, true, false); err == nil {
			return cmd, nil
		}
	}
	return start(nil, false, false)
}

// lend makes a command's pipes its user's, who may then open them by name, as /dev/stderr.
func lend(who *syscall.Credential, out *os.File, std *stdio) error {
	if who == nil {
		return nil
	}
	files := []*os.File{out}
	if std != nil {
		files = append(files, std.in, std.out, std.err)
	}
	for _, f := range files {
		if err := f.Chown(int(who.Uid), int(who.Gid)); err != nil {
			return err
		}
	}
	return nil
}

// limit sets the limits of a process that has just started. One that cannot have them does not run.
func (p *process) limit(cmd *exec.Cmd, l starling.Limits, grouped bool) error {
	err := limitProcess(p.pid, l, grouped)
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
func (p *process) clear(c command) {
	if c.ask != 0 {
		p.end(c.ask, c.grace)
		return
	}
	_ = unix.Kill(-p.pid, unix.SIGKILL) // mostly nobody is left to hear it
}

// end has all processes end, once: who comes second waits for the first.
func (p *process) end(ask unix.Signal, grace time.Duration) {
	p.ending.Do(func() {
		if p.keeper != nil {
			p.endKept(ask, grace)
			return
		}
		p.left, p.stuck = p.kin.end(ask, grace)
		p.kin.leaveCgroups()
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
	whole := newLines(to)
	defer whole.close()
	dst := newMaskWriter(whole, secrets)
	defer dst.Close()
	buf := make([]byte, outputBufSize)
	for {
		n, err := r.Read(buf)
		if n > 0 {
			dst.Write(buf[:n])
		}
		if err != nil {
			return // the end, or the deadline set once the process had ended
		}
	}
}

// stop asks all processes to end by a signal, and kills those that are still there after grace. It returns
// when they are gone; an error says which cannot be killed.
func (p *process) stop(ask unix.Signal, grace time.Duration) error {
	p.end(ask, grace)
	if p.stuck != nil {
		return p.stuck
	}
	<-p.done
	return nil
}

// pids lists the processes that p has started, whatever session they are in, and itself.
func (p *process) pids() []int {
	all, err := p.kin.look()
	if err != nil {
		return []int{p.pid} // without /proc nobody asks further
	}
	return all
}

// ended reports whether the first process has exited.
func (p *process) ended() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}
