package status

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// addTraffic summarizes the request counts of each region and of all, if the app has the HTTP proxy.
func addTraffic(v raftfsm.View, st *starling.AppStatus, answers []control.RegionAnswer) {
	var all []starling.ReleaseTraffic
	var unheard []string
	regions := map[string][]starling.ReleaseTraffic{}
	for _, r := range answers {
		if !r.Silent {
			regions[r.Region] = r.Apps[st.Name].ReleaseTraffic
			all = append(all, regions[r.Region]...)
		} else if !v.Excludes(st.Name, r.Region) {
			unheard = append(unheard, r.Region)
		}
	}
	if rel, runs := control.Running(v, st.Name); len(all) == 0 && (!runs || !rel.Deploy.HasHTTPProxy()) {
		return
	}
	st.Traffic = &starling.AppTraffic{Releases: summarizeReleases(v, all), Unheard: unheard}
	for i := range st.Regions {
		r := &st.Regions[i]
		r.Traffic = &starling.AppTraffic{Releases: summarizeReleases(v, regions[r.Name]), NoData: MachinesWithoutTraffic(r.Machines, regions[r.Name])}
		st.Traffic.NoData += r.Traffic.NoData
	}
}

// MachinesWithoutTraffic returns how many of a region's targets report no request counts.
func MachinesWithoutTraffic(targets int, releases []starling.ReleaseTraffic) int {
	for _, t := range releases {
		targets -= t.Machines
	}
	return max(0, targets)
}

// summarizeReleases lists the running releases, and the one that the newest has replaced.
func summarizeReleases(v raftfsm.View, reported []starling.ReleaseTraffic) []starling.TrafficSummary {
	number := func(id string) uint64 {
		if d, ok := v.Deployment(id); ok {
			return d.Generation.Number()
		}
		return 0 // it is archived, so it is older than the others
	}
	newestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(number(b), number(a)), cmp.Compare(a, b)) }
	running := map[string]starling.ReleaseTraffic{}
	for _, t := range reported {
		running[t.Deployment] = traffic.Add(running[t.Deployment], t)
	}
	out := []starling.TrafficSummary{}
	for i, id := range slices.SortedFunc(maps.Keys(running), newestFirst) {
		t := running[id]
		summary := summarize(id, t.Machines, t.Recent)
		summary.ClosedRoute = traffic.ClosedRouteRequests(t)
		out = append(out, summary)
		// After a revert, Previous is the newer release, and Before mixes the requests of both.
		if _, runs := running[t.Previous]; i == 0 && !runs && t.AllBefore().AsLogged().Requests > 0 && number(t.Previous) < number(id) {
			out = append(out, summarize(t.Previous, 0, t.AllBefore()))
		}
	}
	return out
}

func summarize(deployment string, machines int, c starling.TrafficCounts) starling.TrafficSummary {
	c = c.AsLogged()
	ms := func(q float64) float64 {
		return float64(c.Quantile(q).Round(time.Microsecond)) / float64(time.Millisecond)
	}
	return starling.TrafficSummary{
		Deployment: deployment, Machines: machines, Replaced: machines == 0, Requests: c.Requests, Errors: c.Errors, Canceled: c.Canceled,
		MedianMS: ms(0.5), P99MS: ms(0.99),
	}
}
