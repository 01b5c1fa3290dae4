package cli

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// revertConfirmed reports whether all machines are known to run the release that d went back to. A failed query confirms nothing.
func revertConfirmed(cmd *cobra.Command, c *client.Client, d *starling.Deployment) bool {
	list, err := c.AppStatuses(cmd.Context(), d.App)
	if err != nil || len(list.Apps) != 1 {
		return false
	}
	s := &list.Apps[0]
	return s.Census != nil && s.Census.Converged && s.Release != nil && s.Release.Artifact == d.RevertedTo
}

// printResult prints a deployment's summary, and how far its revert has come.
func printResult(cmd *cobra.Command, c *client.Client, d *starling.Deployment, why *starling.Why) error {
	style := outputStyle(cmd)
	if err := show(cmd, style.ExplainedResult(d, why, time.Now())); err != nil {
		return err
	}
	switch {
	case !d.RevertedTo.IsZero():
		return show(cmd, style.Revert(d, d.RollbackOf == "" && revertConfirmed(cmd, c, d))+style.NextStep(d))
	case d.RevertedBy != "":
		back, err := c.Stale().Deployment(cmd.Context(), d.RevertedBy)
		if err != nil {
			back = nil // its reason is optional
		}
		return show(cmd, view.RolledBackBy(d.RevertedBy, back))
	}
	return show(cmd, style.NextStep(d))
}

// failureWithin bounds the query for the details of a failure.
const failureWithin = 5 * time.Second

// failureOf explains a deployment that has ended during its rollout, or is part of an automatic rollback. Otherwise it is empty.
func failureOf(cmd *cobra.Command, c *client.Client, d *starling.Deployment) *starling.Why {
	endedInRollout := d.Phase.Terminal() && d.Phase != starling.PhaseSucceeded && d.Timings.RolloutMS > 0
	if !endedInRollout && d.RevertedBy == "" && (d.Rollback == nil || d.Rollback.Reason == "") {
		return &starling.Why{}
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), failureWithin)
	defer cancel()
	w, err := c.Why(ctx, d.ID, "", "")
	if err != nil {
		return &starling.Why{Output: &starling.Output{Note: "cannot read the details of the failure: " + err.Error()}}
	}
	return w
}

// closedRouteWithin is short, because the query waits for unreachable regions.
const closedRouteWithin = time.Second

// closedRouteWarning covers deployments without traffic analysis, whose verdicts would say the same. It is advice, so a
// failed query omits it.
func closedRouteWarning(cmd *cobra.Command, c *client.Client, d *starling.Deployment) string {
	if analysed := d.Spec.Deploy.ComparesRequests() && d.IgnoreMetrics == nil; analysed || !d.Spec.Deploy.HasHTTPProxy() || d.Order != "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), closedRouteWithin)
	defer cancel()
	list, err := c.AppStatuses(ctx, d.App)
	if err != nil || len(list.Apps) == 0 || list.Apps[0].Traffic == nil {
		return ""
	}
	return view.ClosedRouteLine(list.Apps[0].Traffic, d.ID)
}

// showTraffic prints the traffic of a deployment's release beside that of the app's other releases, and its watch period.
func showTraffic(cmd *cobra.Command, c *client.Client, d *starling.Deployment) error {
	if !d.Spec.Deploy.HasHTTPProxy() {
		return nil
	}
	list, err := c.AppStatuses(cmd.Context(), d.App)
	if errors.Is(err, starling.ErrNotFound) || err == nil && len(list.Apps) == 0 { // the app is deleted
		return nil
	} else if err != nil {
		return printWarnings(notesOf(cmd), []string{"the app's traffic is unknown: " + err.Error()})
	}
	text := view.TrafficLines(list.Apps[0].TrafficFor(d.ID))
	if r := list.Apps[0].Release; r != nil && r.ID == d.ID {
		text += view.WatchLine(r.WatchedUntil)
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), text)
	return err
}

// How long a command waits for the order of commits after its deployment has ended.
const (
	commitOrderWithin     = 500 * time.Millisecond
	supersededOrderWithin = 5 * time.Second // the comparison can only start then
)

// watchCommitOrder asks whether a deployment replaces a newer commit, while it runs. warn also asks whether an older one
// replaces it, and prints both answers. They are advice, so a failed or late query omits them.
func watchCommitOrder(ctx context.Context, cmd *cobra.Command, c *client.Client, d *starling.Deployment) (warn func(end *starling.Deployment)) {
	if d.SHA+d.Ref == "" || d.Order != "" || d.RollbackOf != "" {
		return func(*starling.Deployment) {}
	}
	ctx, cancel := context.WithCancel(ctx)
	ask := func() []starling.OutOfOrder {
		found, err := c.OutOfOrder(ctx, d.ID)
		if err != nil {
			return nil
		}
		return found
	}
	first := make(chan []starling.OutOfOrder, 1)
	go func() { first <- ask() }()
	return func(end *starling.Deployment) {
		defer cancel()
		within := commitOrderWithin
		if end.SupersededBy != "" {
			within = supersededOrderWithin
		} else if end.Phase != starling.PhaseSucceeded {
			return
		}
		defer time.AfterFunc(within, cancel).Stop()
		found := ask()
		for _, o := range <-first {
			known := slices.ContainsFunc(found, func(f starling.OutOfOrder) bool { return f.Newer.Deployment == o.Newer.Deployment })
			if !known && end.Phase == starling.PhaseSucceeded {
				found = append(found, o)
			}
		}
		cmd.PrintErr(view.OutOfOrderWarnings(d, found))
	}
}

// How long deploy waits for the list of written files, before and after it shows the progress. The deployment never waits.
const (
	writtenWaitBefore = 250 * time.Millisecond
	writtenWaitAfter  = time.Second
	writtenWaitUrgent = 100 * time.Millisecond // after a rollback
)

// warnOfWrittenFiles warns once of each release before d that has written files beside its code. finish asks again, because
// the app can write its first files during the deployment. It is advice only: a failed query gives no warning.
func warnOfWrittenFiles(cmd *cobra.Command, c *client.Client, d *starling.Deployment) (finish func()) {
	if d.App == upgradeApp || d.Order != "" && d.Order != starling.OrderRestart { // for stop and delete, see orderCommand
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
	limit := writtenWaitAfter
	if d.Kind().Urgent() {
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
		cmd.PrintErr(view.WrittenWarning(all))
	}
}
