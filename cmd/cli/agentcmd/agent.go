//go:build linux

package agentcmd

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/node/upgrade"
)

// Agent returns `starling agent`.
func Agent() *cobra.Command {
	var files []string
	var dev bool
	var flags Flags
	c := &cobra.Command{
		Use:   "agent",
		Short: "Run an agent as a server, cache, worker or machine, or in several of these roles",
		Args:  command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if slices.Contains(files, fileio.Stdio) {
				return exit.With(exit.Usage, "--config cannot be standard input, because it is read again on each reload: specify a file")
			}
			hangups := make(chan os.Signal, 1) // buffers a SIGHUP that arrives during startup
			signal.Notify(hangups, syscall.SIGHUP)
			defer signal.Stop(hangups)
			started, service := time.Now(), underSystemd(command.EnvOf(cmd.Context()))
			dataDir, err := fileio.UntilInterrupted(cmd.Context(), func() (string, error) { return node.DataDirOf(files), nil })
			if err != nil {
				return err
			}
			dataDir = cmp.Or(*flags.text["data-dir"], dataDir)
			early := func(err error) error { // for errors before the logger is configured
				if !service {
					return err
				}
				return serviceExit(cmd.Context(), err, dataDir, started, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
			}
			if service && dataDir != "" {
				if err := node.CheckMounted(dataDir); err != nil {
					return early(err)
				}
			}
			if launched, err := launchUpgrade(cmd, dataDir, hangups); launched || err != nil {
				return early(err)
			}
			read := func() (*node.Config, error) { return flags.read(cmd, files, dev) }
			cfg, err := read()
			if err != nil {
				return early(err)
			}
			cfg.ReloadBy(node.Reloads{Read: read, Signals: hangups})
			log := cfg.Logger(cmd.ErrOrStderr())
			if cfg.LogJSON {
				slog.SetDefault(log) // for libraries that use package log
			}
			if service {
				refreshUnits(cmd.Context(), log)
			}
			if n := cfg.Cores(); n > 0 {
				runtime.GOMAXPROCS(n)
			}
			if err := cfg.LoosenTimers(); err != nil {
				log.Debug("the process wakes up more often than it need", "error", err)
			}
			cfg.WatchLoad(log)
			err = node.Run(cmd.Context(), cfg, log, nil)
			for errors.Is(err, node.ErrAddressChanged) {
				log.Warn("restarting the agent", "reason", err)
				next, readErr := read()
				if readErr != nil {
					return early(readErr)
				}
				next.ReloadBy(node.Reloads{Read: read, Signals: hangups})
				next.WatchLoad(log)
				err = node.Run(cmd.Context(), next, next.Logger(cmd.ErrOrStderr()), nil)
			}
			if errors.Is(err, upgrade.ErrRestart) {
				return restartAgent()
			}
			err = withRefusalCode(err)
			if err != nil && service {
				err = serviceExit(cmd.Context(), err, cfg.DataDir, started, log)
			}
			if err != nil && cfg.LogJSON {
				log.Error("the agent ends", "error", err)
				return exit.With(exit.Code(err), "")
			}
			return err
		},
	}
	c.Flags().StringArrayVar(&files, "config", nil, "agent file (HCL); may be given several times")
	c.Flags().BoolVar(&dev, "dev", false, "all roles in one process on loopback, with generated certificates; for trials")
	flags.Register(c)
	c.AddCommand(agentValidateCommand(), agentReloadCommand())
	return c
}

func agentValidateCommand() *cobra.Command {
	var flags Flags
	var alone bool
	c := &cobra.Command{
		Use:   "validate FILE...",
		Short: "Check an agent file, and the certificates and keys that it names",
		Long: `Checks agent files as one, with the flags that the agent is to be given beside them. It
opens no port and writes nothing, so the agent may be running. Exit 2: something is wrong.`,
		RunE: func(cmd *cobra.Command, files []string) error {
			if len(files) == 0 {
				return exit.With(exit.Usage, "specify the file: starling agent validate "+defaultAgentFile)
			}
			cfg, err := flags.read(cmd, files, false)
			if err != nil {
				return err
			}
			for _, warning := range cfg.Warnings() {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
			}
			if err := cfg.Validate(!alone); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: valid for %s in region %s, as %v\n", strings.Join(files, ", "), cfg.Name, cfg.Region, cfg.Roles())
			return err
		},
	}
	c.Flags().BoolVar(&alone, "no-files", false, "skip the files that it refers to, for checking another host's configuration")
	flags.Register(c)
	return c
}
