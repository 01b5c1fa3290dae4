//go:build linux

package agentcmd

import (
	"fmt"
	"log/slog"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/node/upgrade"
)

// launchUpgrade runs the agent as a child if an upgrade has replaced this binary.
func launchUpgrade(cmd *cobra.Command, dataDir string, hangups <-chan os.Signal) (launched bool, err error) {
	if upgrade.Launched() || dataDir == "" {
		return false, nil
	}
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)).With("part", "launcher")
	code, launched, err := upgrade.Launcher{Installer: upgrade.In(dataDir), Args: os.Args[1:], Hangups: hangups, Log: log}.Run(cmd.Context())
	if err == nil && code != 0 {
		err = exit.With(code, "")
	}
	return launched, err
}

// restartAgent hands over to the launcher: this process's parent, or else a fresh start of its own binary.
func restartAgent() error {
	if upgrade.Launched() {
		return exit.With(upgrade.RestartCode, "")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return fmt.Errorf("restart %s: %w", self, syscall.Exec(self, os.Args, os.Environ()))
}
