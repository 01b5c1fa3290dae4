package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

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

// becomeOwner switches from root to the owner of a data directory, so that the server can read the files written there.
func becomeOwner(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return fmt.Errorf("data_dir: %s: %w", dir, err)
	}
	if st.Uid == 0 {
		return nil
	}
	err := syscall.Setgid(int(st.Gid))
	if err == nil {
		err = syscall.Setuid(int(st.Uid))
	}
	if err != nil {
		return fmt.Errorf("switch to user %d, who owns %s: %w: run the command as that user", st.Uid, dir, err)
	}
	return nil
}

// restoreOwner returns a file that root has replaced to its previous owner.
func restoreOwner(name string, previous os.FileInfo) error {
	if st, ok := previous.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
		return os.Lchown(name, int(st.Uid), int(st.Gid))
	}
	return nil
}
