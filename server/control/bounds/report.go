package bounds

import (
	"math"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	maxBuckets     = 256 // of counts by progress or duration
	maxFaultGroups = 64
)

// CheckReport bounds what another region says.
func CheckReport(r *starling.RegionReport) error {
	p, b := &r.Placing, &r.Bytes
	if p.ChunksDone < 0 || p.ChunksTotal < 0 {
		return starling.Invalidf("reports", "%d of %d chunks: a count is negative", p.ChunksDone, p.ChunksTotal)
	}
	if !b.Within(math.MaxInt64) || r.Marks.EarlyBytes < 0 {
		return starling.Invalidf("reports.bytes", "%+v, %d early: a count is negative", *b, r.Marks.EarlyBytes)
	}
	if !ValidBuckets(r.Progress) || !ValidBuckets(r.Fetch) {
		return starling.Invalidf("reports", "invalid progress or duration count")
	}
	if err := CheckPools(r.Pools); err != nil {
		return err
	}
	if err := CheckFaults(r.Faults, r.Awaited); err != nil {
		return err
	}
	r.Upgrades.Waiting, r.Upgrades.Failed = starling.Clip(r.Upgrades.Waiting, starling.MaxReasonBytes), starling.Clip(r.Upgrades.Failed, starling.MaxReasonBytes)
	r.Remarks = Remarks(r.Remarks, r.Region)
	r.Traffic, r.Stability = r.Traffic.Checked(math.MaxInt32), r.Stability.Checked(math.MaxInt32)
	if a := r.Ailing; a != nil {
		r.Ailing = &starling.Ailing{Machines: max(0, a.Machines), Samples: Samples(a.Samples, r.Region, starling.MaxReasonBytes)}
	}
	return CheckCounts(&r.Counts, r.Region)
}

// CheckCounts bounds what a region, or a part of it, counts.
func CheckCounts(c *starling.Counts, region string) error {
	for _, n := range []int{c.Target, c.Staged, c.Due, c.Healthy, c.Failed, c.Absent, c.Leaving.Target, c.Leaving.Due, c.Leaving.Stopped, c.Leaving.Failed, c.Joining, c.AbsentLeaving, c.Cordoned} {
		if n < 0 || n > math.MaxInt32 {
			return starling.Invalidf("reports", "%d is not a valid machine count", n)
		}
	}
	c.Samples = Samples(c.Samples, region, starling.MaxReasonBytes)
	c.Broken, c.BrokenSamples = 0, nil // only the home leaves machines behind
	checkNamed(c, region)
	return nil
}

// checkNamed bounds the machines that the counts of a region, or of a part of it, name.
func checkNamed(c *starling.Counts, region string) {
	c.Distrusted = slices.DeleteFunc(c.Distrusted[:min(len(c.Distrusted), starling.MaxAccusedSamples)], func(a starling.Accused) bool {
		return starling.CheckName("distrusted", a.Node) != nil || starling.CheckName("by", a.By) != nil || a.Accusers < 1
	})
	for i := range c.Distrusted {
		a := &c.Distrusted[i]
		d, _ := starling.Distrust{Reason: a.Reason}.Plain()
		a.Region, a.Reason = region, d.Reason
	}
	c.Slowest = slices.DeleteFunc(c.Slowest[:min(len(c.Slowest), starling.MaxSlowestMachines)], func(m starling.SlowMachine) bool {
		return starling.CheckName("slowest", m.Node) != nil || m.FetchMS < 0 || m.Bound != "" && !m.Bound.Valid()
	})
	for i := range c.Slowest {
		c.Slowest[i].Region = region
	}
	c.AbsentSamples = slices.DeleteFunc(c.AbsentSamples[:min(len(c.AbsentSamples), starling.MaxAbsentSamples)], func(m starling.MachineName) bool {
		return starling.CheckName("absent", m.Node) != nil
	})
	for i := range c.AbsentSamples {
		c.AbsentSamples[i].Region = region
	}
}

// ValidBuckets reports whether counts by bucket may be what they say.
func ValidBuckets(counts []int) bool {
	return len(counts) <= maxBuckets && !slices.ContainsFunc(counts, func(n int) bool { return n < 0 || n > math.MaxInt32 })
}

// CheckFaults validates the fault groups and awaited machines in a report of a cell or a region.
func CheckFaults(groups []starling.FaultGroup, awaited []string) error {
	tooLong := func(s string) bool { return len(s) > raftfsm.MaxMachineWordBytes }
	invalidNames := func(names []string) bool {
		return len(names) > starling.MaxListedBroken || slices.ContainsFunc(names, tooLong)
	}
	invalid := func(g starling.FaultGroup) bool {
		counts := []int{g.Down, g.Target, g.Staged, g.Due, g.Failed, g.Leaving.Target, g.Leaving.Due, g.Leaving.Failed, g.Target + g.Leaving.Target}
		consistent := slices.Min(counts) >= 0 && slices.Max(counts) <= g.Machines && g.Machines <= math.MaxInt32
		return !consistent || tooLong(string(g.Fault)) || invalidNames(g.Names)
	}
	if len(groups) > maxFaultGroups || slices.ContainsFunc(groups, invalid) || invalidNames(awaited) {
		return starling.Invalidf("faults", "must be at most %d groups, with consistent counts and at most %d names each", maxFaultGroups, starling.MaxListedBroken)
	}
	return nil
}

// Samples truncates reported failure samples and sets their region.
func Samples(all []starling.FailureSample, region string, reasonBytes int) []starling.FailureSample {
	out := slices.Clone(all[:min(len(all), starling.MaxFailureSamples)])
	for i := range out {
		f := &out[i]
		f.Region, f.Node = region, starling.Clip(f.Node, 63)
		f.Reason, f.Parts = starling.ClipReason(f.Reason, f.Parts, reasonBytes)
		f.Cause, f.Fault = cell.ClipCode(f.Cause), cell.ClipCode(f.Fault)
	}
	return out
}

// Remarks limits the remarks in a report of a cell or a region, and drops those with impossible counts.
func Remarks(groups []starling.RemarkGroup, region string) (out []starling.RemarkGroup) {
	const maxNodeBytes = 63
	for _, g := range groups[:min(len(groups), starling.MaxRemarkCauses)] {
		if g.Machines > 0 && g.Machines <= math.MaxInt32 {
			g.Region, g.Node = region, starling.Clip(g.Node, maxNodeBytes)
			g.Cause, g.Text = cell.ClipCode(g.Cause), starling.Clip(g.Text, starling.MaxRemarkBytes)
			out = append(out, g)
		}
	}
	return out
}

// Bounds of a region's wave pools.
const (
	MaxWavePools   = 32  // a region with more zones is one pool
	maxRankSamples = 256 // enough for millions of machines
)

// CheckPools validates the pools in another region's report.
func CheckPools(pools []starling.WavePool) error {
	invalid := func(p starling.WavePool) bool {
		countsNest := slices.IsSorted([]int{0, p.Suspected, p.Selected, p.Live, math.MaxInt32})
		ranksFit := len(p.Next) == 0 || len(p.Next) <= maxRankSamples && slices.IsSorted(p.Next) && slices.Max(p.Next) < starling.CutoffAll.Limit()
		return !countsNest || !ranksFit || len(p.Zone) > raftfsm.MaxMachineWordBytes || len(p.Processes) > starling.MaxSelectorBytes
	}
	if len(pools) > MaxWavePools || slices.ContainsFunc(pools, invalid) {
		return starling.Invalidf("reports.pools", "must be at most %d pools, with consistent counts and ascending ranks", MaxWavePools)
	}
	return nil
}
