//go:build linux

package agentcmd

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Installed units never restart an agent after exit codes 2, 4, 5 and 6, or after five starts within 10 s.
// Packages do not replace those units, so the agent avoids these outcomes unless it is meant to stay down.

// minServiceLife keeps a failing agent below systemd's default start limit.
const minServiceLife = 3 * time.Second

// underSystemd reports whether this process belongs to a unit.
func underSystemd(env command.Env) bool {
	return env("INVOCATION_ID") != "" && env("JOURNAL_STREAM") != ""
}

// abortOnCrash makes a panic or a fatal error end the process with SIGABRT instead of exit code 2.
// A service writes no core file, which would hold its keys and its apps' secrets. Programs that it starts are not affected.
func abortOnCrash(env command.Env) error {
	debug.SetTraceback("crash")
	if !underSystemd(env) {
		return nil
	}
	return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
}

// serviceExit returns the error with which an agent ends under systemd, so that its unit starts it again if that can help.
func serviceExit(ctx context.Context, err error, dataDir string, started time.Time, log *slog.Logger) error {
	if _, late := errors.AsType[unreadableConfig](err); late || node.Temporary(err, dataDir) {
		err = exit.With(exit.Failed, err.Error())
	}
	if exit.Code(err) == exit.Failed && ctx.Err() == nil {
		log.Warn("the agent cannot run now; systemd starts it again", "reason", err)
		_ = retry.Sleep(ctx, minServiceLife-time.Since(started)) // a stop ends the pause
	}
	return err
}

// unreadableConfig is the error of an agent file that may still appear, as on a disk that is mounted late.
type unreadableConfig struct{ error }

func (e unreadableConfig) Unwrap() error { return e.error }

// refreshUnits updates the host's systemd units to those of this release, if the agent runs as root.
func refreshUnits(ctx context.Context, log *slog.Logger) {
	if os.Geteuid() != 0 {
		return
	}
	if updated, err := setup.RefreshUnits(ctx); err != nil {
		log.Warn("cannot update the systemd units", "error", err)
	} else if len(updated) > 0 {
		log.Info("updated the systemd units", "units", updated)
	}
}

// withRefusalCode adds the exit code to the error of a machine that its region refuses to admit. Other errors stay as they are.
func withRefusalCode(err error) error {
	switch out, ok := errors.AsType[*node.NotLetIn](err); {
	case !ok:
		return err
	case errors.Is(out, starling.ErrClock):
		return exit.Wrap(err, exit.Clock)
	case errors.Is(out, starling.ErrConflict):
		return exit.Wrap(err, exit.NameTaken)
	default:
		return exit.Wrap(err, exit.Refused)
	}
}
