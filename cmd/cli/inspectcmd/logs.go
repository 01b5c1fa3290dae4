package inspectcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Logs returns `starling logs`.
func Logs() *cobra.Command {
	var from, since string
	q := starling.OutputQuery{}
	c := command.API("logs [APP|ID]", "Print an app's output, or the build and hook logs of a deployment", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if from != "" || command.DeploymentRE.MatchString(args[0]) {
				for _, name := range []string{"tail", "node", "region", "process", "timestamps", "since"} {
					if cmd.Flags().Changed(name) {
						return exit.With(exit.Usage, fmt.Sprintf("--%s applies only to app output, and %s is a deployment: use starling logs APP", name, args[0]))
					}
				}
				err := deploymentLog(cmd, c, args[0], from, q.Follow)
				if from != "" || !errors.Is(err, starling.ErrNotFound) {
					return err
				}
			}
			q.App = args[0]
			var err error
			if q.Since, err = parseSince(since, time.Now()); err != nil {
				return exit.BadInput(err)
			}
			if since != "" && !cmd.Flags().Changed("tail") {
				q.Tail = starling.MaxTailLines
			}
			err = appLog(cmd, c, a.JSON, q)
			if errors.Is(err, starling.ErrNotFound) && q.Machine == "" && q.Region == "" {
				return notLogged(cmd.Context(), c, args[0], err)
			}
			return err
		})
	c.Flags().BoolVarP(&q.Follow, "follow", "f", false, "keep printing new lines; for a deployment, until its build and hooks have ended")
	c.Flags().StringVar(&from, "from", "", "resume a deployment's log at the position that an interrupted call printed")
	c.Flags().IntVar(&q.Tail, "tail", starling.DefaultTailLines, "number of recent lines from each machine")
	c.Flags().StringVar(&q.Machine, "node", "", "only output from this machine")
	c.Flags().StringVar(&q.Process, "process", "", "only output from this process or copy, such as web or web.2; access selects the proxy's access log")
	c.Flags().StringVar(&q.Region, "region", "", "only output from this region")
	c.Flags().BoolVar(&q.Timestamps, "timestamps", false, "start each line with its time, in UTC")
	c.Flags().StringVar(&since, "since", "", "only lines after this time, such as 15m or 2026-12-24T18:00:00Z; raises the default of --tail to 10000")
	return c
}

// parseSince reads a time, or a duration before now. An empty text gives the zero time.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := units.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, fmt.Errorf("--since %q: use a duration such as 15m, or a time such as 2026-12-24T18:00:00Z", text)
	}
	return at, nil
}

// notLogged says what a name is that has no log.
func notLogged(ctx context.Context, c *client.Client, name string, err error) error {
	if _, appErr := c.App(ctx, name); !errors.Is(appErr, starling.ErrNotFound) {
		return err
	}
	return starling.Advise(command.UnknownName(fmt.Errorf("%s is neither an app nor a deployment", name)), "list apps with starling app list, and deployments with starling status or starling history APP")
}

// appLog prints what an app prints. What there is to say of it goes to standard error.
func appLog(cmd *cobra.Command, c *client.Client, asJSON bool, q starling.OutputQuery) error {
	var text starling.OutputText
	enc := json.NewEncoder(cmd.OutOrStdout())
	err := c.AppOutput(cmd.Context(), q, func(o starling.Output) error {
		if asJSON {
			return enc.Encode(o)
		}
		to := cmd.OutOrStdout()
		if o.Note != "" {
			to = cmd.ErrOrStderr()
		}
		_, err := io.WriteString(to, console.ForWriter(to, text.Add(&o)))
		return err
	})
	if cmd.Context().Err() != nil { // Ctrl-C is the way to end it
		return exit.With(exit.Interrupted, "")
	}
	return err
}

func deploymentLog(cmd *cobra.Command, c *client.Client, id, from string, follow bool) error {
	at, err := starling.ParseLogPlace("--from", from)
	if err != nil {
		return exit.With(exit.Usage, err.Error())
	}
	var log view.Log
	showChunk := func(c starling.LogChunk) error {
		return console.Show(cmd, console.ForWriter(cmd.OutOrStdout(), log.Chunk(c)))
	}
	err = c.Log(cmd.Context(), id, at, follow, showChunk)
	if err != nil && len(at) > 0 {
		return fmt.Errorf("%w\nresume with --from %s", err, at)
	}
	return err
}
