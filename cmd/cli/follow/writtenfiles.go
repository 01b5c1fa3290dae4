package follow

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// How long deploy waits for the list of written files, before and after it shows the progress. The deployment never waits.
const (
	writtenWaitBefore = 250 * time.Millisecond
	WrittenWaitAfter  = time.Second
	writtenWaitUrgent = 100 * time.Millisecond // after a rollback
)

// warnOfWrittenFiles warns once of each release before d that has written files beside its code. finish asks again, because
// the app can write its first files during the deployment. It is advice only: a failed query gives no warning.
func warnOfWrittenFiles(cmd *cobra.Command, c *client.Client, d *starling.Deployment) (finish func()) {
	if d.App == UpgradeApp || d.Order != "" && d.Order != starling.OrderRestart { // for stop and delete, package appcmd warns before the order
		return func() {}
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	answers, pending := make(chan []starling.WrittenFiles, 2), 0
	app, id, warned := d.App, d.ID, map[string]bool{}
	check := func(limit time.Duration) {
		pending++
		go func() {
			all, _ := c.WrittenFiles(ctx, app, id)
			answers <- all
		}()
		for timeout := time.After(limit); pending > 0; pending-- {
			select {
			case all := <-answers:
				if all = slices.DeleteFunc(all, func(w starling.WrittenFiles) bool { return warned[path.Base(w.Dir)] }); len(all) > 0 {
					cmd.PrintErr(view.WrittenWarning(all))
				}
				for _, w := range all {
					warned[path.Base(w.Dir)] = true
				}
			case <-timeout:
				return
			}
		}
	}
	check(writtenWaitBefore)
	limit := WrittenWaitAfter
	if d.Kind().Urgent() {
		limit = writtenWaitUrgent
	}
	return func() {
		check(limit)
		cancel()
	}
}

// FindWrittenFiles is advice only: a failed or slow query finds nothing.
func FindWrittenFiles(ctx context.Context, c *client.Client, app string, limit time.Duration) []starling.WrittenFiles {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all, _ := c.WrittenFiles(ctx, app, "")
	return all
}

// ShowWrittenFiles prints the warning for commands that change nothing.
func ShowWrittenFiles(cmd *cobra.Command, c *client.Client, app string) {
	if all := FindWrittenFiles(cmd.Context(), c, app, WrittenWaitAfter); len(all) > 0 {
		cmd.PrintErr(view.WrittenWarning(all))
	}
}
