package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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
