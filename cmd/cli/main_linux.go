package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/process"
)

func main() {
	process.Version = programVersion()
	if code, done := runBelow(); done {
		os.Exit(code)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(os.Args) > 1 && os.Args[1] == process.KeeperCommand {
		os.Exit(exitCode(process.KeepRelease(ctx, os.Args[2:])))
	}
	os.Exit(run(ctx, os.Args[1:]))
}

// notLetInCode returns the exit code of a machine that its region does not let in; 0 for any other error.
func notLetInCode(err error) int {
	switch out, ok := errors.AsType[*process.NotLetIn](err); {
	case !ok:
		return 0
	case errors.Is(out, starling.ErrClock):
		return exitClock
	case errors.Is(out, starling.ErrConflict):
		return exitTaken
	default:
		return exitRefused
	}
}
