//go:build linux

package cli

import (
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/starlingdeploy/starling/process"
)

// runBelow runs this program once more, below itself, if it is process 1, as in a container, and returns how that has
// ended. The kernel makes process 1 the parent of every process that has lost its own, and each stays in the table of
// processes until its parent has asked how it ended. Here that is asked of all; the agent is another process, so that it
// alone hears of those that it has started. False: it is not process 1, or must do without.
func runBelow() (exitCode int, done bool) {
	if os.Getpid() != 1 || len(os.Args) > 1 && os.Args[1] == process.KeeperCommand { // the init of an app's container
		return 0, false
	}
	program, err := os.Executable()
	if err != nil {
		return 0, false
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(signals)
	pid, err := syscall.ForkExec(program, os.Args, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	if err != nil {
		return 0, false
	}
	go func() { // until this process ends
		for s := range signals {
			_ = syscall.Kill(pid, s.(syscall.Signal)) // it may have ended
		}
	}()
	for {
		var status syscall.WaitStatus
		ended, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR), err == nil && ended != pid:
		case err != nil:
			return exitFailed, true
		case status.Signaled():
			return 128 + int(status.Signal()), true // as shells say it
		default:
			return status.ExitStatus(), true
		}
	}
}
