package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// trafficLines lists the traffic of each release. t may be nil.
func trafficLines(t *starling.AppTraffic) string {
	if t == nil {
		return ""
	}
	machines := func(n int) string {
		if n == 1 {
			return "1 machine"
		}
		return fmt.Sprintf("%d machines", n)
	}
	var b strings.Builder
	for _, r := range t.Releases {
		period := "on " + machines(r.Machines) + ", last minute"
		if r.Replaced {
			period = "before the switch"
		}
		fmt.Fprintf(&b, "  traffic of %s %s: %s\n", oneLine(r.Deployment), period, trafficText(&r))
	}
	if t.NoData > 0 {
		fmt.Fprintf(&b, "  traffic: no data from %s\n", machines(t.NoData))
	}
	if len(t.Unheard) > 0 {
		fmt.Fprintf(&b, "  traffic: no data from unreachable regions: %s\n", strings.Join(t.Unheard, ", "))
	}
	return b.String()
}

func trafficText(r *starling.TrafficSummary) string {
	if r.Requests == 0 {
		return "no requests"
	}
	text := fmt.Sprintf("%d requests, %d failed (%.2f %%)", r.Requests, r.Errors, 100*float64(r.Errors)/float64(r.Requests))
	if r.Canceled > 0 {
		text += fmt.Sprintf(", %d canceled by clients", r.Canceled)
	}
	if r.MedianMS > 0 {
		text += fmt.Sprintf(", median %.1f ms, p99 %.1f ms", r.MedianMS, r.P99MS)
	}
	return text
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
	text := trafficLines(list.Apps[0].TrafficFor(d.ID))
	if r := list.Apps[0].Release; r != nil && r.ID == d.ID {
		text += watchLine(r.WatchedUntil)
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), text)
	return err
}

// untestedWavesLine warns of waves that continued although their traffic showed neither harm nor its absence.
func untestedWavesLine(d *starling.Deployment) string {
	waves := slices.DeleteFunc(slices.Clone(d.Verdicts), func(v starling.MetricVerdict) bool { return v.Metric != starling.TrafficMetric })
	skipped := 0
	for _, v := range waves {
		if v.State == starling.VerdictSkipped {
			skipped++
		}
	}
	if skipped == 0 || d.Phase == starling.PhaseFailed || d.Spec.Deploy.Strategy.Traffic == nil || d.IgnoreMetrics != nil {
		return ""
	}
	return fmt.Sprintf("  warning: %d of %d waves continued without passing traffic analysis, for the reasons above\n", skipped, len(waves))
}

func watchLine(until time.Time) string {
	if until.IsZero() {
		return ""
	}
	return "  watched until " + until.Local().Format(time.DateTime) + ": the release is rolled back if it fails\n"
}

func automaticRollbackLine(reason string) string {
	if reason == "" {
		return ""
	}
	return "  automatic rollback: " + oneLine(reason) + "\n"
}

// revertedLine names the automatic rollback of d, with its reason if that can be read.
func revertedLine(cmd *cobra.Command, c *client.Client, d *starling.Deployment) string {
	if d.RevertedBy == "" {
		return ""
	}
	text := "  rolled back automatically by " + d.RevertedBy
	if back, err := c.Stale().Deployment(cmd.Context(), d.RevertedBy); err == nil && back.Rollback != nil {
		text += fmt.Sprintf(" (%s): %s", back.Phase, oneLine(back.Rollback.Reason))
	}
	return text + "\n"
}
