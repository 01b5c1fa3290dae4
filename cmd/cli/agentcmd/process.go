//go:build linux

package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/node"
)

// PrepareProcess sets the agent's version, and how the process crashes. It reports done if this process is a container's
// init, and the program has run as its child.
func PrepareProcess(version string) (code int, done bool) {
	node.Version = version
	if len(os.Args) > 1 && os.Args[1] == "agent" {
		if err := abortOnCrash(os.Getenv); err != nil {
			fmt.Fprintln(os.Stderr, "starling: a crash may write a core file with secrets:", err)
		}
	}
	return runAsInit()
}

// RunKeeper reports done if args is the agent's internal keeper command, after running it.
func RunKeeper(ctx context.Context, args []string) (code int, done bool) {
	if len(args) == 0 || args[0] != node.KeeperCommand {
		return 0, false
	}
	return exit.Code(node.KeepRelease(ctx, args[1:])), true
}

// runAsInit acts as a minimal init if this is process 1, as in a container: it runs the program again as a child,
// forwards signals, reaps orphans, and returns the child's exit code. The agent must be a separate process, so that
// reaping does not consume the exit statuses of its own children. done is false if the caller should run the program
// itself.
func runAsInit() (exitCode int, done bool) {
	if os.Getpid() != 1 || len(os.Args) > 1 && os.Args[1] == node.KeeperCommand { // the init of an app's container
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
			return exit.Failed, true
		case status.Signaled():
			return 128 + int(status.Signal()), true // the shell convention
		default:
			return status.ExitStatus(), true
		}
	}
}
