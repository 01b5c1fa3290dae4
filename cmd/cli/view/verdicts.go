package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// verdictLines formats the metric verdicts of a deployment's waves.
func verdictLines(d *starling.Deployment) string {
	var b strings.Builder
	for _, v := range d.Verdicts {
		if !d.EndedBy(v) {
			fmt.Fprintf(&b, "  metric %s\n", OneLine(d.VerdictText(v)))
		}
	}
	if w := d.IgnoreMetrics; w != nil {
		fmt.Fprintf(&b, "  metrics are ignored by %s: %s\n", w.By, OneLine(w.Reason))
	}
	return b.String() + untestedWavesLine(d) + suspectLine(d)
}

func suspectLine(d *starling.Deployment) string {
	if v, ok := d.Suspicion(); !ok || v.State != starling.VerdictSkipped || d.Phase.Terminal() && d.Phase != starling.PhaseSucceeded {
		return ""
	}
	return "  warning: the release is suspect: a wave continued although its requests pointed to harm; see `starling status " + d.App + "`\n"
}

// suspicionLine formats starling.DeploymentBrief.Suspicion.
func suspicionLine(text string) string {
	if text == "" {
		return ""
	}
	return "  suspect: " + OneLine(text) + "\n"
}

// isSuspect reports whether the traffic of an app's newest release, or of its rollout, has pointed to harm.
func isSuspect(app *starling.AppStatus) bool {
	return app.Release != nil && app.Release.Suspicion != "" || app.Next != nil && app.Next.Suspicion != ""
}

// untestedWavesLine warns of waves that continued although their traffic showed neither harm nor its absence.
// It is empty if the strategy waits only briefly, and relies on the watch period.
func untestedWavesLine(d *starling.Deployment) string {
	waves := slices.DeleteFunc(slices.Clone(d.Verdicts), func(v starling.MetricVerdict) bool { return v.Metric != starling.TrafficMetric })
	skipped := 0
	for _, v := range waves {
		if v.State == starling.VerdictSkipped {
			skipped++
		}
	}
	if t := d.Spec.Deploy.Strategy.Traffic; skipped == 0 || d.Phase == starling.PhaseFailed || t == nil || t.WaitsBriefly() || d.IgnoreMetrics != nil {
		return ""
	}
	return fmt.Sprintf("  warning: %d of %d waves continued without passing traffic analysis, for the reasons above\n", skipped, len(waves))
}

func lowTrafficAdvice(d *starling.Deployment) string {
	hadLittle := func(v starling.MetricVerdict) bool { return v.EffectiveCause() == starling.CauseLittleTraffic }
	if untestedWavesLine(d) == "" || !slices.ContainsFunc(d.Verdicts, hadLittle) {
		return ""
	}
	return "  a wave needs about 400 requests to pass, and more if some fail or are slow; raise traffic.patience to collect more\n"
}

// TrafficLines lists the traffic of each release. t may be nil.
func TrafficLines(t *starling.AppTraffic) string {
	if t == nil {
		return ""
	}
	var b strings.Builder
	for _, r := range t.Releases {
		period := "on " + countOf(r.Machines, "machine") + ", last minute"
		if r.Replaced {
			period = "before the switch"
		}
		fmt.Fprintf(&b, "  traffic of %s %s: %s\n", OneLine(r.Deployment), period, trafficText(&r))
		b.WriteString(ClosedRouteLine(t, r.Deployment))
	}
	if t.NoData > 0 {
		fmt.Fprintf(&b, "  traffic: no data from %s\n", countOf(t.NoData, "machine"))
	}
	if len(t.Unheard) > 0 {
		fmt.Fprintf(&b, "  traffic: no data from unreachable regions: %s\n", strings.Join(t.Unheard, ", "))
	}
	return b.String()
}

// ClosedRouteLine warns if a deployment's release refuses all visitors of a route that worked.
func ClosedRouteLine(t *starling.AppTraffic, deployment string) string {
	for _, r := range t.Releases {
		if r.Deployment == deployment && r.ClosedRoute > 0 {
			return "  warning: " + traffic.ClosedRouteText(r.ClosedRoute) + "\n"
		}
	}
	return ""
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
