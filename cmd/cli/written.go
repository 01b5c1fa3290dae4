package cli

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// How long deploy waits for the list of written files, before and after it shows the progress. The deployment never waits.
const (
	writtenWaitBefore = 250 * time.Millisecond
	writtenWaitAfter  = time.Second
	writtenWaitUrgent = 100 * time.Millisecond // after a rollback
)

// warnOfWrittenFiles warns once of each release before d that has written files beside its code. finish asks again, because
// the app can write its first files during the deployment. It is advice only: a failed query gives no warning.
func warnOfWrittenFiles(cmd *cobra.Command, c *client.Client, d *starling.Deployment) (finish func()) {
	if d.App == upgradeApp || d.Order != "" && d.Order != starling.OrderRestart { // for stop and delete, see warnBeforeStopping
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
					cmd.PrintErr(writtenWarning(all))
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
	limit := writtenWaitAfter
	if d.Priority == starling.MaxPriority {
		limit = writtenWaitUrgent
	}
	return func() {
		check(limit)
		cancel()
	}
}

// findWrittenFiles is advice only: a failed or slow query finds nothing.
func findWrittenFiles(ctx context.Context, c *client.Client, app string, limit time.Duration) []starling.WrittenFiles {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all, _ := c.WrittenFiles(ctx, app, "")
	return all
}

// showWrittenFiles prints the warning for commands that change nothing.
func showWrittenFiles(cmd *cobra.Command, c *client.Client, app string) {
	if all := findWrittenFiles(cmd.Context(), c, app, writtenWaitAfter); len(all) > 0 {
		cmd.PrintErr(writtenWarning(all))
	}
}

// deletionPause is the time that a person has to interrupt a deletion after the warning.
const deletionPause = 10 * time.Second

// warnBeforeStopping asks before the order is submitted, because machines answer only for an app that they run.
// It fails only if the command is interrupted.
func warnBeforeStopping(cmd *cobra.Command, c *client.Client, app string, order starling.Order) error {
	limit := writtenWaitBefore
	if order == starling.OrderDelete {
		limit += writtenWaitAfter
	}
	switch all := findWrittenFiles(cmd.Context(), c, app, limit); {
	case len(all) == 0:
	case order != starling.OrderDelete:
		cmd.PrintErr(writtenWarning(all))
	default:
		cmd.PrintErrf("warning: this also deletes the files that the app has written beside its code, below %s on %s: %s\n",
			oneLine(all[0].Dir), oneLine(all[0].Machine), oneLine(strings.Join(all[0].Paths, ", ")))
		if out, ok := cmd.ErrOrStderr().(*os.File); ok && isTerminal(out) {
			cmd.PrintErrf("  To keep them, press Ctrl-C within %s.\n", deletionPause)
			return retry.Sleep(cmd.Context(), deletionPause)
		}
	}
	return nil
}

// writtenWarning has one warning for each release.
func writtenWarning(all []starling.WrittenFiles) string {
	var b strings.Builder
	byRelease := map[string][]starling.WrittenFiles{}
	for _, w := range all {
		byRelease[path.Base(w.Dir)] = append(byRelease[path.Base(w.Dir)], w)
	}
	for _, w := range all {
		if same := byRelease[path.Base(w.Dir)]; same != nil {
			b.WriteString(releaseWarning(w, same[1:]))
			delete(byRelease, path.Base(w.Dir))
		}
	}
	return b.String() + "  Store such files in $STARLING_DATA_DIR, which is kept across releases.\n"
}

func releaseWarning(w starling.WrittenFiles, others []starling.WrittenFiles) string {
	problem, advice := "the app has written files beside its code, which it loses at a deployment, and may lose at a crash or restart", "Copy them now."
	if w.Previous {
		problem, advice = "an earlier release left files beside its code, which the running one does not have", "Move them now: the next deployment may delete them, and a rollback moves them to aside/."
	}
	files, where := strings.Join(w.Paths, ", ")+andMore(w.Count-len(w.Paths)), w.Region+"/"+w.Machine
	if w.Partial {
		files = "at least " + files
	}
	if len(others) > 0 {
		where += " (there are more on " + others[0].Region + "/" + others[0].Machine + andMore(len(others)-1) + ")"
	}
	if slices.ContainsFunc(w.Paths, func(name string) bool { return strings.HasPrefix(name, "aside/") }) {
		files += " (a restart has moved those in aside/, so the app no longer sees them)"
	}
	return fmt.Sprintf("warning: %s: %s\n"+
		"  They remain below %s on %s until later deployments, even failed ones, or restarts replace them, or the app is deleted. %s\n",
		problem, oneLine(files), oneLine(w.Dir), where, advice)
}
