package traffic

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// unaffectedRate is the error rate below which a machine has no part in its release's failures.
const unaffectedRate = 0.01

// Merger merges the reports of a changing set of sources into one whose totals only grow. The zero value is ready to use.
type Merger struct {
	sources map[string]*starling.TrafficReport
	merged  *starling.TrafficReport
}

// increments returns the releases of r, with what each has counted since the same source's earlier report as its Total.
// The first report of a stream only sets the starting point, because its requests may be of any age.
func increments(r, earlier *starling.TrafficReport) []starling.ReleaseTraffic {
	out := slices.Clone(r.All())
	for i := range out {
		if t := &out[i]; earlier == nil || earlier == r || earlier.Stream != r.Stream {
			t.Total = counts{}
		} else {
			t.Total = t.Total.Since(earlier.Of(t.Deployment).Total)
		}
	}
	return out
}

// Merge takes the present report of each source, keeps the map, and returns their sum, or nil if there are none. It holds the
// release of the deployment newest, and those with the most machines.
//
// A machine that had far more errors than its peers before the rollout is left out of Total and Before. Its errors would
// hide those of a release. It counts again if the newest release makes it clearly worse.
func (m *Merger) Merge(sources map[string]*starling.TrafficReport, newest string, now time.Time) *starling.TrafficReport {
	groups := map[string][]starling.ReleaseTraffic{}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		for _, t := range increments(sources[name], m.sources[name]) {
			groups[t.Deployment] = append(groups[t.Deployment], t)
		}
	}
	if len(groups) == 0 {
		*m = Merger{}
		return nil
	}
	out := &starling.TrafficReport{Stream: streamAt(now)}
	if m.merged != nil {
		out.Stream = m.merged.Stream
	}
	for deployment, group := range groups {
		sum := starling.ReleaseTraffic{Deployment: deployment, Total: m.merged.Of(deployment).Total}
		typical := medianHistory(group)
		for _, t := range group {
			worsened := deployment == newest && Worse(t.Recent, t.Before)
			if t.Machines == 1 && Worse(t.Before, typical) && !worsened {
				t = omitBroken(t, deployment == newest && slower(t.Recent, t.Before))
			}
			if t.Machines == 1 && t.Recent.ErrorRate() < unaffectedRate {
				t.Unaffected = 1
			}
			sum = Add(sum, t)
		}
		out.Releases = append(out.Releases, sum)
	}
	rank := func(t starling.ReleaseTraffic) int {
		if t.Deployment == newest {
			return math.MinInt
		}
		return -t.Machines
	}
	slices.SortFunc(out.Releases, func(a, b starling.ReleaseTraffic) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Deployment, b.Deployment))
	})
	out.Releases = out.Releases[:min(len(out.Releases), starling.MaxTrafficReleases)]
	m.sources, m.merged = sources, out
	return out
}

// medianHistory returns the Before with the median error rate, among those with requests.
func medianHistory(group []starling.ReleaseTraffic) counts {
	all := make([]counts, 0, len(group))
	for _, t := range group {
		if t.Before.Requests > 0 {
			all = append(all, t.Before)
		}
	}
	if len(all) == 0 {
		return counts{}
	}
	slices.SortFunc(all, func(a, b counts) int {
		return cmp.Or(cmp.Compare(a.ErrorRate(), b.ErrorRate()), cmp.Compare(a.Requests, b.Requests))
	})
	return all[(len(all)-1)/2]
}

// Add sums the traffic of two disjoint sets of machines.
func Add(a, b starling.ReleaseTraffic) starling.ReleaseTraffic {
	return starling.ReleaseTraffic{
		Deployment: cmp.Or(a.Deployment, b.Deployment), Previous: cmp.Or(a.Previous, b.Previous), Machines: a.Machines + b.Machines, Crashed: a.Crashed + b.Crashed,
		Unaffected: a.Unaffected + b.Unaffected, Waiting: a.Waiting + b.Waiting, Total: a.Total.Add(b.Total), Recent: a.Recent.Add(b.Recent), Before: a.Before.Add(b.Before),
		RateBefore: a.RateBefore + b.RateBefore, BrokenBefore: a.BrokenBefore.Add(b.BrokenBefore),
	}
}
