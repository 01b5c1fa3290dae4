package cells

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// UnhealthyApps returns the sorted names of apps with unhealthy or failed machines or failed requests in any accepted report,
// together with others.
func (b *Board) UnhealthyApps(others []string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string]bool{}
	for _, app := range others {
		found[app] = true
	}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			maps.Copy(found, e.unhealthy)
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// unhealthyAfter updates a relay's unhealthy apps by its next report, which may hold only changes. old is nil before the first.
func unhealthyAfter(old *cellEntry, next *rpc.CellReport) map[string]bool {
	apps := map[string]bool{}
	if old != nil && next.Base != 0 {
		maps.Copy(apps, old.unhealthy)
	}
	for _, app := range next.Gone {
		delete(apps, app)
	}
	for i := range next.Apps {
		if a := &next.Apps[i]; len(apps) < rpc.MaxCellApps && (a.Ailing != nil || a.Counts.Failed > 0 || hasErrors(a.Traffic)) {
			apps[a.App] = true
		} else {
			delete(apps, a.App)
		}
	}
	return apps
}

// Problems returns failure messages by machine name. Each cell reports only a few samples. It omits the
// reports for which ofEarlierApp is true.
func (b *Board) Problems(ofEarlierApp func(app string, g starling.Generation) bool) map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := map[string]string{}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			for i := range e.Apps {
				a := &e.Apps[i]
				samples := a.Counts.Samples
				if a.Ailing != nil {
					samples = slices.Concat(samples, a.Ailing.Samples)
				}
				if _, staged := starling.StagedApp(a.App); staged || len(samples) == 0 || ofEarlierApp(a.App, a.Generation) {
					continue
				}
				for _, f := range samples {
					if out[f.Node] == "" {
						out[f.Node] = ProblemText(a.App, f.Reason)
					}
				}
			}
		}
	}
	return out
}

// ProblemText describes an app's failure as the problem of its machine.
func ProblemText(app, reason string) string {
	return starling.Clip(app+": "+reason, starling.MaxReasonBytes)
}

// FailingRate is the lowest share of failed requests at which a release can count as failing.
const FailingRate = 0.05

// hasErrors reports whether a cell's error rate is high enough that its region's may be failing.
func hasErrors(report *starling.TrafficReport) bool {
	return slices.ContainsFunc(report.All(), func(t starling.ReleaseTraffic) bool { return t.Recent.ErrorRate() >= FailingRate })
}

// mergeTraffic merges the request counts of all cells. The caller holds b.mu.
func (b *Board) mergeTraffic(g *starling.Goal, now time.Time) *starling.TrafficReport {
	reports := map[string]*starling.TrafficReport{}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			if a := e.app(g.App); a != nil && a.Traffic != nil {
				reports[e.Relay.Name] = a.Traffic
			}
		}
	}
	if b.traffic[g.App] == nil {
		b.traffic[g.App] = new(traffic.Merger)
	}
	return b.traffic[g.App].Merge(reports, g.Deployment, now)
}
