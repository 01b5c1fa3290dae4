package upgrade

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
)

const (
	// RestartCode is the exit code with which a launched agent asks for the next binary.
	RestartCode = 75

	launchedVariable = "STARLING_LAUNCHED"
	maxTrialStarts   = 3 // the new binary may be crashing the host
	trialStopTimeout = 30 * time.Second
)

// ErrRestart ends an agent that has activated another binary.
var ErrRestart = errors.New("restarting with a new binary")

// Launched reports whether this process is a launcher's child. Its first call removes the mark from the environment.
var Launched = sync.OnceValue(func() bool {
	return os.Getenv(launchedVariable) != "" && os.Unsetenv(launchedVariable) == nil
})

// Launcher runs the binary that an installer's state names.
type Launcher struct {
	Installer
	Args    []string         // of the agent, without the program
	Hangups <-chan os.Signal // forwarded to the agent
	Log     *slog.Logger
}

// Run returns the exit code of the agent that it launched last. launched is false if this binary is to be the agent.
// When ctx ends, the agent gets SIGTERM.
func (l Launcher) Run(ctx context.Context) (code int, launched bool, err error) {
	for {
		s, err := l.validState()
		if err != nil {
			return 0, false, err
		}
		switch {
		case ctx.Err() != nil:
			return 0, true, nil
		case s.Trial != nil && s.Trial.Starts >= maxTrialStarts:
			err = l.revert(fmt.Sprintf("the host went down %d times while the new binary was starting", s.Trial.Starts))
		case s.Trial != nil:
			var confirmed bool
			if code, confirmed, err = l.try(ctx, s.Trial); confirmed && code != RestartCode {
				return code, true, err
			}
		case s.Current.IsZero():
			return 0, false, nil
		default:
			if code, _, err = l.supervise(ctx, l.path(s.Current), nil); code != RestartCode {
				return code, true, err
			}
		}
		if err != nil {
			return 0, true, err
		}
	}
}

// validState discards the state if another binary has been installed since, as by a package.
func (l Launcher) validState() (State, error) {
	s, err := l.State()
	if err != nil || s.Trial == nil && s.Current.IsZero() {
		return s, err
	}
	info, err := os.Stat(l.Dir)
	if err != nil {
		return s, err
	}
	if owner := info.Sys().(*syscall.Stat_t).Uid; int(owner) != os.Geteuid() {
		return s, fmt.Errorf("%s belongs to user %d: run the agent as that user", l.Dir, owner)
	}
	if self, err := Running(); err != nil || self == s.Installed {
		return s, err
	}
	l.Log.Info("the installed binary has changed, and replaces the one from the last upgrade")
	return State{}, l.change(func(s *State) { *s = State{Failed: s.Failed} })
}

func (l Launcher) revert(reason string) error {
	l.Log.Error("upgrade failed: going back to the previous binary", "reason", reason)
	return l.Revert(reason)
}

// try runs a binary on trial until it exits, and reverts unless it has confirmed by then or was told to stop.
func (l Launcher) try(ctx context.Context, trial *Trial) (code int, confirmed bool, err error) {
	if err := l.change(func(s *State) { s.Trial.Starts++ }); err != nil {
		return 0, false, err
	}
	onTrial := func() bool {
		s, err := l.State()
		return err != nil || s.Trial != nil && s.Trial.Attempt == trial.Attempt
	}
	overdue, cancel := context.WithTimeout(context.Background(), trial.Timeout.D())
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(trialStopTimeout, cancel) })()
	kill := make(chan struct{})
	defer context.AfterFunc(overdue, func() {
		if onTrial() {
			close(kill)
		}
	})()
	code, killed, err := l.supervise(ctx, l.path(trial.Binary), kill)
	switch {
	case !onTrial():
		return code, true, err
	case err != nil:
		return 0, false, l.revert(fmt.Sprintf("the new binary did not start: %v", err))
	case killed:
		return 0, false, l.revert(fmt.Sprintf("the new binary was not healthy within %s", trial.Timeout))
	case ctx.Err() != nil:
		return 0, false, l.change(func(s *State) { s.Trial.Starts-- })
	}
	return 0, false, l.revert(fmt.Sprintf("the new binary exited with code %d", code))
}

// supervise runs the agent as a child. A signal's exit code is 128 plus its number.
func (l Launcher) supervise(ctx context.Context, binary string, kill <-chan struct{}) (code int, killed bool, err error) {
	runtime.LockOSThread() // Pdeathsig fires when the thread that forked ends
	defer runtime.UnlockOSThread()
	child, err := os.StartProcess(binary, append([]string{binary}, l.Args...), &os.ProcAttr{
		Env: append(os.Environ(), launchedVariable+"=1"), Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		return 0, false, err
	}
	exited := make(chan error, 1)
	var status syscall.WaitStatus
	go func() { exited <- reapUntil(child.Pid, &status) }()
	for stop := ctx.Done(); ; {
		var signal os.Signal
		select {
		case err := <-exited:
			if code = status.ExitStatus(); status.Signaled() {
				code = 128 + int(status.Signal())
			}
			return code, killed, errors.Join(err, child.Release())
		case signal = <-l.Hangups:
		case <-stop:
			signal, stop = syscall.SIGTERM, nil
		case <-kill:
			signal, kill, killed = syscall.SIGKILL, nil, true
		}
		if err := child.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
			l.Log.Error("cannot signal the agent", "signal", signal, "error", err)
		}
	}
}

// reapUntil waits for any child, because the keepers that this process started as an agent are still its children.
func reapUntil(pid int, status *syscall.WaitStatus) error {
	for {
		if got, err := syscall.Wait4(-1, status, 0, nil); got == pid || err != nil && !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
