package integrationcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/webhook"
)

// Notify returns `starling notify`.
func Notify() *cobra.Command {
	var n starling.NewSink
	var kind string
	create := command.API("create NAME", "Send notifications about the region's deployments", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			n.Name, n.Kind, n.Secret = args[0], starling.SinkKind(kind), input.Word(command.EnvOf(cmd.Context())(envSecret))
			k, err := c.CreateSink(cmd.Context(), n)
			if err != nil {
				return err
			}
			if n.Kind == starling.SinkWebhook && n.Secret != "" && !strings.HasPrefix(n.Secret, webhook.SecretPrefix) {
				fmt.Fprintln(cmd.ErrOrStderr(), "note: the value of "+envSecret+" is used as the key: for a Standard Webhooks library, use "+webhook.SecretPrefix+" followed by that value in base64")
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), k)
			}
			if _, err := fmt.Fprintf(cmd.OutOrStdout(), "sink %s notifies %s of: %s\n", k.Name, k.To, noticeNames(k.Notices)); err != nil || k.Secret == "" {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "what signs it, shown only now: %s\n", k.Secret)
			return err
		})
	f := create.Flags()
	f.StringVar(&kind, "kind", "webhook", "webhook, slack, github or gitlab")
	f.StringVar(&n.URL, "url", "", "destination; the default for github and gitlab is the commit status API of github.com or gitlab.com")
	f.StringVar(&n.Template, "template", "", "JSON to post to github or gitlab; default: a commit status")
	f.StringSliceVar(&n.Notices, "on", nil, "events to send: submitted, building, …, awaiting_approval, succeeded, failed, reverted, cancelled, unhealthy (default: depends on the kind)")
	f.StringSliceVar(&n.Apps, "app", nil, "only this app; may be repeated (default: all apps whose home is this region)")
	create.Long = "Sends deployment events to a webhook, Slack, GitHub or GitLab. A GitHub or GitLab token is read from " + envSecret +
		" in the environment; a webhook's signing secret is read from there too, or else generated and printed."
	return command.Group("notify", "Manage deployment notifications", create,
		rotateSecretCommand("Rotate a sink's secret; both secrets sign during the overlap", (*client.Client).RotateSink),
		command.API("list", "List notification sinks and their delivery status", command.ExactArgs(0), listSinks),
		command.API("test NAME", "Send a test notification and show the result", command.ExactArgs(1), trySink),
		command.API("delete NAME", "Delete a notification sink", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
				return c.DeleteSink(cmd.Context(), args[0])
			}))
}

func trySink(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	trial, err := c.TrySink(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	if a.JSON {
		err = console.PrintJSON(cmd.OutOrStdout(), trial)
	} else if trial.Error == "" {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s accepted the notification: %s\n", args[0], trial.Text)
	}
	if err == nil && trial.Error != "" {
		return exit.With(exit.Failed, args[0]+" did not accept the notification: "+trial.Error)
	}
	return err
}

func listSinks(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
	sinks, err := c.Sinks(cmd.Context())
	if err != nil {
		return err
	}
	return a.Show(cmd, sinks, "SINK\tKIND\tTO\tAPPS\tDELIVERED\tPENDING\tDROPPED\tLAST SUCCESS\tTROUBLE\tOLD SECRET", func(row func(...any)) {
		for _, k := range sinks {
			last, trouble := "never", "none"
			if !k.LastSuccess.IsZero() {
				last = k.LastSuccess.Format(time.DateTime)
			}
			switch {
			case k.Unsealed != "":
				trouble = k.Unsealed
			case k.Attempt > 0:
				trouble = fmt.Sprintf("%d attempts, next at %s: %s", k.Attempt, k.NextTry.Format(time.TimeOnly), k.LastError)
			case k.LastError != "":
				trouble = fmt.Sprintf("at %s: %s", k.LastErrorAt.Format(time.DateTime), k.LastError)
			}
			row(k.Name, k.Kind, k.To, orAll(k.Apps), k.Delivered, k.Pending, k.Dropped, last, trouble, oldSecretText(k.OldUntil))
		}
	})
}

func noticeNames(notices []starling.Notice) string {
	var names []string
	for _, n := range notices {
		names = append(names, string(n))
	}
	return strings.Join(names, ", ")
}
