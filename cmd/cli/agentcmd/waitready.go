//go:build linux

package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/node"
)

// WaitReady returns `starling node wait-ready`.
func WaitReady() *cobra.Command {
	var local localAgent
	var timeout time.Duration
	var apps []string
	c := &cobra.Command{
		Use:   "wait-ready",
		Short: "Wait until the apps on this machine are healthy",
		Long: `Waits until every app that targets this machine runs and is healthy. It asks the local agent,
which need not have started yet, so run it as root or as the agent's user. It needs no token.
It exits 1 at the timeout.`,
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if files := setup.AgentFiles(); len(files) > 0 && !cmd.Flags().Changed("config") {
				local.files = files[:1]
			}
			dataDir, err := fileio.UntilInterrupted(cmd.Context(), local.dataDir)
			if err != nil {
				return fileio.Invalid(err)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			for last := ""; ; {
				healthy, waiting, err := readiness(ctx, dataDir, apps)
				switch {
				case err != nil:
					return err
				case waiting == "":
					_, err := fmt.Fprintln(cmd.OutOrStdout(), "ready:", cmp.Or(strings.Join(healthy, ", "), "no app targets this machine"))
					return err
				case waiting != last && ctx.Err() == nil:
					last = waiting
					if _, err := fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", waiting); err != nil {
						return err
					}
				}
				if retry.Sleep(ctx, command.PollEvery) != nil {
					return exit.With(exit.Failed, fmt.Sprintf("not ready after %s: %s", timeout, cmp.Or(last, waiting)))
				}
			}
		},
	}
	local.register(c)
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait")
	c.Flags().StringArrayVar(&apps, "app", nil, "also wait until this app targets the machine; may be repeated")
	return c
}

// readiness queries the local agent for the health of its apps. It returns an error only if a retry cannot help.
func readiness(ctx context.Context, dataDir string, required []string) (healthy []string, waiting string, err error) {
	r, err := node.Readiness(ctx, dataDir)
	if errors.Is(err, fs.ErrPermission) {
		return nil, "", err
	}
	if err != nil {
		return nil, err.Error(), nil
	}
	for _, app := range required {
		if len(r.Waiting) == 0 && !slices.Contains(r.Healthy, app) {
			r.Waiting = append(r.Waiting, app+" does not target this machine")
		}
	}
	return r.Healthy, strings.Join(r.Waiting, "; "), nil
}
