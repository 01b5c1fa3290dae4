package cell

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// recount merges the reports. A machine that failed counts as due wherever its place
// is, for nothing more is awaited of it: a wave is settled when healthy and failed
// machines make up those due. Healthy are only those whose turn has come.
func (a *appTally) recount(region string) {
	out := rpc.CellApp{
		App: a.goal.App, Generation: a.goal.Generation, Revision: a.goal.Revision,
		Counts: starling.Counts{Target: len(a.targets), Absent: a.absent, AbsentSamples: a.missing, Joining: a.joining},
	}
	c := &out.Counts
	accused := map[starling.Distrust]*starling.Accused{}
	held := map[starling.Digest]int{}
	users := map[string]int{}
	a.awaited, a.unfinished = nil, nil
	for _, m := range a.targets {
		if m.catchingUp(a.goal) {
			c.Target--
			continue
		}
		a.await(m)
		r := &m.entry.report
		if m.due {
			c.Due++
		}
		out.ProxyErrors = out.ProxyErrors.Add(r.ProxyErrorsIn(region))
		if r.Generation != a.goal.Generation {
			out.Unheard++
			continue
		}
		out.Bytes = out.Bytes.Add(r.Bytes)
		countAccused(accused, region, r)
		if r.Remark.Text != "" {
			out.Remarks = starling.AddRemarks(out.Remarks, starling.RemarkGroup{Cause: r.Remark.Cause, Machines: 1, Region: region, Node: r.Node, Text: r.Remark.Text})
		}
		if r.User != "" {
			users[r.User]++
		}
		for _, d := range r.Kept {
			if d != a.goal.Artifact {
				held[d]++
			}
		}
		if r.FetchMS > 0 {
			c.Slowest = addSlowest(c.Slowest, starling.SlowMachine{Node: r.Node, Region: region, FetchMS: r.FetchMS, Bound: r.Bound})
		}
		count(&out, m.due, region, r)
	}
	for _, one := range accused {
		c.Distrusted = append(c.Distrusted, *one)
	}
	c.Distrusted = starling.MergeAccused(c.Distrusted)
	out.Held, out.Users, out.Serving = mostHeld(held), starling.AddUsers(nil, users), a.serving
	out.Bytes.New, out.Bytes.WAN = 0, 0 // not a machine's to say
	a.merged = out
}

// newcomerGrace is how long before a change of speaker a machine may have enrolled and still be a newcomer.
const newcomerGrace = time.Minute

// catchingUp reports whether a newcomer has yet to do what the goal asks. It counts only afterwards, or when it fails.
// Otherwise a steady arrival of machines would hold up a deployment for ever.
func (m target) catchingUp(g *starling.Goal) bool {
	switch r := &m.entry.report; {
	case !m.newcomer:
		return false
	case r.Generation != g.Generation:
		return true
	default:
		return r.State == starling.MachineFetching || m.due && r.State != starling.MachineHealthy && r.State != starling.MachineFailed
	}
}

// lastKnown returns how far the dead targets had got.
func (a *appTally) lastKnown(slots map[string]int) (last rpc.LastKnown) {
	for _, e := range a.dead {
		slot, ok := slots[e.node]
		if !ok || e.report.Generation != a.goal.Generation || e.report.Stability.Inconclusive > 0 {
			continue
		}
		switch e.report.State {
		case starling.MachineStaged, starling.MachineActivating:
			last.Staged.Set(slot)
		case starling.MachineHealthy:
			last.Healthy.Set(slot)
		case starling.MachineFailed:
			last.Failed.Set(slot)
		}
	}
	return last
}

// count adds one machine's state.
func count(out *rpc.CellApp, due bool, region string, r *starling.MachineReport) {
	c := &out.Counts
	out.Stability = out.Stability.Add(r.Stability)
	out.UnhealthySince = starling.Earliest(out.UnhealthySince, r.UnhealthySince)
	if r.Ailing && r.State != starling.MachineFailed {
		sample := sampleOf(region, r)
		if r.Fault == starling.FaultPreviousRelease {
			sample = sampleWithFault(region, r)
		}
		if s := r.Stability; s.Excused > 0 && s.Interrupted > 0 {
			sample.Cause = cmp.Or(sample.Cause, starling.CauseStarting)
		}
		out.Ailing = out.Ailing.Add(&starling.Ailing{Machines: 1, Samples: []starling.FailureSample{sample}})
	}
	switch r.State {
	case starling.MachineStaged, starling.MachineActivating, starling.MachineHealthy:
		c.Staged++
		if due && r.State == starling.MachineHealthy {
			c.Healthy++
		}
		out.Progress.Count(1, 1)
		if r.FetchMS > 0 {
			out.Fetch.Count(r.FetchMS)
		}
		return
	case starling.MachineFailed:
		c.Failed++
		if !due {
			c.Due++
		}
		if len(c.Samples) < starling.MaxFailureSamples {
			c.Samples = append(c.Samples, sampleWithFault(region, r))
		}
	}
	out.Progress.Count(r.ChunksDone, r.ChunksTotal)
}

// addSlowest keeps the slowest few without sorting for each machine.
func addSlowest(all []starling.SlowMachine, m starling.SlowMachine) []starling.SlowMachine {
	if n := len(all); n == starling.MaxSlowestMachines && m.FetchMS < all[n-1].FetchMS {
		return all
	}
	return starling.SlowestOf(append(all, m))
}

// countAccused adds what one machine says of others, each once.
func countAccused(sum map[starling.Distrust]*starling.Accused, region string, r *starling.MachineReport) {
	for i, d := range r.Distrusted {
		key := starling.Distrust{Node: d.Node, Cache: d.Cache}
		again := slices.ContainsFunc(r.Distrusted[:i], func(x starling.Distrust) bool { return x.Node == d.Node && x.Cache == d.Cache })
		a := sum[key]
		switch {
		case again:
		case a != nil:
			a.Accusers++
			if r.Node < a.By {
				a.By, a.Reason = r.Node, d.Reason
			}
		case len(sum) < maxAccusedPerApp:
			sum[key] = &starling.Accused{Node: d.Node, Region: region, Cache: d.Cache, Reason: d.Reason, By: r.Node, Accusers: 1}
		}
	}
}

// mostHeld keeps the releases that most machines hold, by digest.
func mostHeld(held map[starling.Digest]int) map[string]int {
	if len(held) == 0 {
		return nil
	}
	all := slices.SortedFunc(maps.Keys(held), func(a, b starling.Digest) int {
		return cmp.Or(cmp.Compare(held[b], held[a]), slices.Compare(a[:], b[:]))
	})
	out := map[string]int{}
	for _, d := range all[:min(len(all), maxHeldPerApp)] {
		out[d.String()] = held[d]
	}
	return out
}
