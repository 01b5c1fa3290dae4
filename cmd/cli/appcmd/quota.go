package appcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appQuotaCommand() *cobra.Command {
	return command.Group("quota", "Manage retention of an app's artifacts, logs and history", quotaSetCommand(),
		command.API("show [APP]", "Show an app's quota, what it uses, and what is about to be deleted", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
				r, err := c.Quota(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return showRetention(cmd, a, r)
			}))
}

// quotaFlags holds the flags of quota set.
type quotaFlags struct {
	size                     string
	artifacts, logs, history int
	maxAge                   time.Duration
}

// over returns q with its limits overridden by the flags that were set.
func (f *quotaFlags) over(cmd *cobra.Command, q starling.Quota) (_ starling.Quota, err error) {
	given := cmd.Flags().Changed
	if given("artifacts") {
		q.Artifacts = f.artifacts
	}
	if given("logs") {
		q.Logs = f.logs
	}
	if given("history") {
		q.History = f.history
	}
	if given("max-age") {
		q.MaxAge = starling.Duration(f.maxAge)
	}
	if f.size == "0" {
		q.ArtifactBytes = 0
	} else if given("artifact-bytes") {
		q.ArtifactBytes, err = units.ParseBytes("--artifact-bytes", f.size)
	}
	return q, cmp.Or(err, q.Check())
}

func quotaSetCommand() *cobra.Command {
	var flags quotaFlags
	var dryRun, yes bool
	c := command.API("set [APP]", "Change an app's quota; shows what would be deleted, and asks first", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			r, err := c.Quota(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			q, err := flags.over(cmd, r.Quota)
			if err != nil {
				return err
			}
			if r, err = c.SetQuota(cmd.Context(), args[0], q, dryRun || !yes); err != nil {
				return err
			}
			if err := showRetention(cmd, a, r); err != nil || dryRun || yes {
				return err
			}
			if r.Excess != (starling.Room{}) {
				if err := confirmQuota(cmd, c, r); err != nil {
					return err
				}
			}
			_, err = c.SetQuota(cmd.Context(), args[0], q, false)
			return err
		})
	f := c.Flags()
	f.StringVar(&flags.size, "artifact-bytes", "", "sum of the sizes of its artifacts, e.g. 50GB (0: no limit)")
	f.IntVar(&flags.artifacts, "artifacts", 0, "how many artifacts are kept (0: no limit)")
	f.IntVar(&flags.logs, "logs", 0, "how many finished deployments keep the logs of their builds and hooks (0: no limit)")
	f.IntVar(&flags.history, "history", 0, "how many finished deployments are kept (0: no limit)")
	f.DurationVar(&flags.maxAge, "max-age", 0, "how long any of these is kept, e.g. 90d (0: no limit)")
	f.BoolVar(&dryRun, "dry-run", false, "only show what it would delete")
	f.BoolVar(&yes, "yes", false, "do not ask")
	return c
}

// confirmQuota asks for confirmation, and fails if the quota would by then delete other artifacts than those shown.
func confirmQuota(cmd *cobra.Command, c *client.Client, shown *starling.Retention) error {
	if err := console.AskConfirmation(cmd, "Set this quota, and delete these permanently?"); err != nil {
		return err
	}
	now, err := c.SetQuota(cmd.Context(), shown.App, shown.Quota, true)
	if err == nil && !slices.EqualFunc(shown.Artifacts, now.Artifacts, func(a, b *starling.Artifact) bool { return a.Digest == b.Digest }) {
		return errors.New("the quota was not set, because the artifacts to delete have changed: run the command again")
	}
	return err
}

func showRetention(cmd *cobra.Command, a *command.Flags, r *starling.Retention) error {
	bound := func(set bool, v any) any {
		if !set {
			return "none"
		}
		return v
	}
	q := r.Quota
	err := a.Show(cmd, r, "WHAT\tUSED\tQUOTA\tTO DELETE", func(row func(...any)) {
		row("artifact-bytes", view.HumanBytes(r.Used.ArtifactBytes), bound(q.ArtifactBytes > 0, view.HumanBytes(q.ArtifactBytes)), view.HumanBytes(r.Excess.ArtifactBytes))
		row("artifacts", r.Used.Artifacts, bound(q.Artifacts > 0, q.Artifacts), r.Excess.Artifacts)
		row("logs", r.Used.Logs, bound(q.Logs > 0, q.Logs), r.Excess.Logs)
		row("history", r.Used.History, bound(q.History > 0, q.History), r.Excess.History)
		row("max-age", "-", bound(q.MaxAge > 0, q.MaxAge), "-")
	})
	if err != nil || a.JSON || r.Excess == (starling.Room{}) {
		return err
	}
	return console.PrintTable(cmd.OutOrStdout(), "\nTO DELETE\tWHICH", func(row func(...any)) {
		for _, x := range r.Artifacts {
			row("artifact", fmt.Sprintf("%s, %s of %s", x.Digest, view.HumanBytes(x.Bytes), x.CreatedAt.Local().Format(time.DateTime)))
		}
		for _, id := range r.Logs {
			row("log of", id)
		}
		for _, id := range r.History {
			row("deployment", id)
		}
		if more := r.Excess.Artifacts + r.Excess.Logs + r.Excess.History - len(r.Artifacts) - len(r.Logs) - len(r.History); more > 0 {
			row("and", fmt.Sprintf("%d more", more))
		}
	})
}
