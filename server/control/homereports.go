package control

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// homeBoard holds what regions report on the deployments homed here. It lives in
// the leader's memory, for one term.
type homeBoard struct {
	mu      sync.Mutex
	Reports map[string]map[string]Report // by app and region
}

func newHomeBoard() *homeBoard {
	return &homeBoard{Reports: map[string]map[string]Report{}}
}

// Record takes a region's report on an active deployment. Within a generation,
// revisions, sums and marks never go back: a region that elected a new leader begins
// counting bytes anew.
func (b *homeBoard) Record(r starling.RegionReport, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	regions := b.Reports[r.App]
	if regions == nil {
		regions = map[string]Report{}
		b.Reports[r.App] = regions
	}
	old, ok := regions[r.Region]
	if ok {
		switch c := r.Generation.Compare(old.Generation); {
		case c < 0, c == 0 && r.Revision < old.Revision:
			return
		case c == 0:
			r.Bytes = r.Bytes.Max(old.Bytes)
			r.Marks = r.Marks.Since(old.Marks, at.Sub(old.At))
		}
	}
	regions[r.Region] = Report{RegionReport: r, At: at}
}

// Of returns the reports on an app by region.
func (b *homeBoard) Of(app string) map[string]Report {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.Reports[app])
}

// keep forgets apps without an active or watched deployment, and returns a copy of the reports on the active ones.
func (b *homeBoard) keep(active []*starling.Deployment, watched ...*starling.Deployment) map[string]map[string]Report {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]map[string]Report, min(len(active), len(b.Reports)))
	for _, d := range active {
		if name := reportName(d); b.Reports[name] != nil && out[name] == nil {
			out[name] = maps.Clone(b.Reports[name])
		}
	}
	kept := make(map[string]bool, len(watched))
	for _, d := range watched {
		kept[d.App] = true
	}
	for app := range b.Reports {
		if out[app] == nil && !kept[app] {
			delete(b.Reports, app)
		}
	}
	return out
}

// CheckReport bounds what another region says.
func CheckReport(r *starling.RegionReport) error {
	p, b := &r.Placing, &r.Bytes
	if p.ChunksDone < 0 || p.ChunksTotal < 0 {
		return starling.Invalidf("reports", "%d of %d chunks: a count is negative", p.ChunksDone, p.ChunksTotal)
	}
	if !b.Within(math.MaxInt64) || r.Marks.EarlyBytes < 0 {
		return starling.Invalidf("reports.bytes", "%+v, %d early: a count is negative", *b, r.Marks.EarlyBytes)
	}
	if !sound(r.Progress) || !sound(r.Fetch) {
		return starling.Invalidf("reports", "invalid progress or duration count")
	}
	if err := checkPools(r.Pools); err != nil {
		return err
	}
	if err := checkFaults(r.Faults, r.Awaited); err != nil {
		return err
	}
	r.Upgrades.Waiting, r.Upgrades.Failed = starling.Clip(r.Upgrades.Waiting, starling.MaxReasonBytes), starling.Clip(r.Upgrades.Failed, starling.MaxReasonBytes)
	r.Remarks = boundRemarks(r.Remarks, r.Region)
	r.Traffic, r.Stability = r.Traffic.Checked(math.MaxInt32), r.Stability.Checked(math.MaxInt32)
	if a := r.Ailing; a != nil {
		r.Ailing = &starling.Ailing{Machines: max(0, a.Machines), Samples: boundSamples(a.Samples, r.Region, starling.MaxReasonBytes)}
	}
	return checkCounts(&r.Counts, r.Region)
}

// checkCounts bounds what a region, or a part of it, counts.
func checkCounts(c *starling.Counts, region string) error {
	for _, n := range []int{c.Target, c.Staged, c.Due, c.Healthy, c.Failed, c.Absent, c.Leaving.Target, c.Leaving.Due, c.Leaving.Stopped, c.Leaving.Failed, c.Joining, c.AbsentLeaving, c.Cordoned} {
		if n < 0 || n > math.MaxInt32 {
			return starling.Invalidf("reports", "%d is not a valid machine count", n)
		}
	}
	c.Samples = boundSamples(c.Samples, region, starling.MaxReasonBytes)
	c.Broken, c.BrokenSamples = 0, nil // only the home leaves machines behind
	checkNamed(c, region)
	return nil
}

func TakesPart(d *starling.Deployment, region string) bool {
	return slices.ContainsFunc(d.Regions, func(p starling.Placing) bool { return p.Name == region })
}
