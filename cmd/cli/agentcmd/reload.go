//go:build linux

package agentcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/node/upgrade"
)

func agentReloadCommand() *cobra.Command {
	var local localAgent
	var asJSON bool
	c := &cobra.Command{
		Use:   "reload",
		Short: "Reload the local agent's configuration, and list the changes",
		Long: `Reloads the files that the agent was started with, as SIGHUP does, and lists what was
applied and what needs a restart. Nothing is interrupted. Run it as the agent's user or as root.
Exit 2: a file is wrong, and nothing has changed.`,
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			dataDir, err := fileio.UntilInterrupted(cmd.Context(), local.dataDir)
			if err != nil {
				return fileio.Invalid(fmt.Errorf("nothing has changed: %w", err))
			}
			r, err := node.Reload(cmd.Context(), dataDir)
			if err != nil {
				return err
			}
			if asJSON {
				err = console.PrintJSON(cmd.OutOrStdout(), r)
			} else if r.Refused == "" {
				printReloaded(cmd.OutOrStdout(), r)
			}
			switch {
			case r.Refused != "":
				return exit.With(exit.Usage, "nothing has changed: "+r.Refused)
			case len(r.Failed) > 0:
				return exit.With(exit.Failed, "not taken: "+strings.Join(r.Failed, "; "))
			}
			return err
		},
	}
	local.register(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func printReloaded(w io.Writer, r *node.Reloaded) {
	if len(r.Taken) > 0 {
		fmt.Fprintln(w, "taken:", strings.Join(r.Taken, ", "))
	}
	if len(r.Restart) > 0 {
		fmt.Fprintln(w, "needs a restart:", strings.Join(r.Restart, ", "))
	}
	if len(r.Taken)+len(r.Restart)+len(r.Failed) == 0 {
		fmt.Fprintln(w, "reloaded: no setting has changed")
	}
	for _, warning := range r.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
}

// localAgent holds the flags that find the agent on this host.
type localAgent struct {
	files []string
	dir   string
}

func (l *localAgent) register(c *cobra.Command) {
	c.Flags().StringArrayVar(&l.files, "config", []string{defaultAgentFile}, "agent file whose data_dir identifies the agent; may be given several times")
	c.Flags().StringVar(&l.dir, "data-dir", "", "the agent's data directory, in place of --config")
}

func (l *localAgent) dataDir() (string, error) {
	if l.dir != "" {
		return l.dir, nil
	}
	if dir := node.DataDirOf(l.files); dir != "" {
		if s, err := upgrade.In(dir).State(); err == nil && !s.Current.IsZero() { // the agent may know fields that this binary does not
			return dir, nil
		}
	}
	cfg, err := node.Load(l.files)
	if err != nil {
		return "", err
	}
	if cfg.DataDir == "" {
		return "", fmt.Errorf("%s has no data_dir: specify the agent's data directory with --data-dir", l.files[0])
	}
	return cfg.DataDir, nil
}
