package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// prepareProcess reports done if this process is a container's init, and the program has run as its child.
func prepareProcess() (code int, done bool) {
	node.Version = programVersion()
	if len(os.Args) > 1 && os.Args[1] == "agent" {
		if err := abortOnCrash(os.Getenv); err != nil {
			fmt.Fprintln(os.Stderr, "starling: a crash may write a core file with secrets:", err)
		}
	}
	return runAsInit()
}

// runKeeper reports done if args is the agent's internal keeper command, after running it.
func runKeeper(ctx context.Context, args []string) (code int, done bool) {
	if len(args) == 0 || args[0] != node.KeeperCommand {
		return 0, false
	}
	return exitCode(node.KeepRelease(ctx, args[1:])), true
}

// notLetInCode returns the exit code for a machine that its region refuses to admit, or 0 for any other error.
func notLetInCode(err error) int {
	switch out, ok := errors.AsType[*node.NotLetIn](err); {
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
