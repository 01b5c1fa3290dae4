package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/console"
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

// PrintResult prints a deployment's summary, and how far its revert has come.
func PrintResult(cmd *cobra.Command, c *client.Client, d *starling.Deployment, why *starling.Why) error {
	style := console.Style(cmd)
	if err := console.Show(cmd, style.ExplainedResult(d, why, time.Now())); err != nil {
		return err
	}
	switch {
	case !d.RevertedTo.IsZero():
		return console.Show(cmd, style.Revert(d, d.RollbackOf == "" && revertConfirmed(cmd, c, d))+style.NextStep(d))
	case d.RevertedBy != "":
		back, err := c.Stale().Deployment(cmd.Context(), d.RevertedBy)
		if err != nil {
			back = nil // its reason is optional
		}
		return console.Show(cmd, view.RolledBackBy(d.RevertedBy, back))
	}
	return console.Show(cmd, style.NextStep(d))
}

// failureWithin bounds the query for the details of a failure.
const failureWithin = 5 * time.Second

// FailureOf explains a deployment that has ended during its rollout, or is part of an automatic rollback. Otherwise it is empty.
func FailureOf(cmd *cobra.Command, c *client.Client, d *starling.Deployment) *starling.Why {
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

// closedRouteWarning warns if a release refuses all visitors of a route. It is only for deployments without traffic
// analysis, whose verdicts would report that. It is advice, so a failed query omits it.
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

// ShowTraffic prints the traffic of a deployment's release beside that of the app's other releases, and its watch period.
func ShowTraffic(cmd *cobra.Command, c *client.Client, d *starling.Deployment) error {
	if !d.Spec.Deploy.HasHTTPProxy() {
		return nil
	}
	list, err := c.AppStatuses(cmd.Context(), d.App)
	if errors.Is(err, starling.ErrNotFound) || err == nil && len(list.Apps) == 0 { // the app is deleted
		return nil
	} else if err != nil {
		return console.PrintWarnings(console.Notes(cmd), []string{"the app's traffic is unknown: " + err.Error()})
	}
	text := view.TrafficLines(list.Apps[0].TrafficFor(d.ID))
	if r := list.Apps[0].Release; r != nil && r.ID == d.ID {
		text += view.WatchLine(r.WatchedUntil)
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), text)
	return err
}
