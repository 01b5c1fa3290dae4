package control

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	maxFaultGroups = 64
	// A machine reports no progress while it copies files from earlier releases, which is assumed to be at least this fast.
	minPrepareBytesPerSecond = 50 << 20
)

// addMissing accounts for a machine that no report shows. part is what it adds to the counts while it is awaited.
// previous is the last count for the goal's generation, or nil.
func (c *cellState) addMissing(n, previous *cellCount, m *starling.Machine, g *starling.Goal, part *starling.Counts) {
	group := starling.FaultGroup{Fault: starling.FaultUnresponsive, Machines: 1}
	leavesBehind := !g.Deploy.Upgrade
	n.missing.Set(m.Slot)
	if group.AfterStart = leavesBehind && c.lostAfterStart(previous, m, g); group.AfterStart {
		n.lostAfterStart.Set(m.Slot)
	}
	// A cell without a speaker says nothing about its machines, and a new machine has not been seen yet.
	declaredDead := len(c.accepted) > 0 && !c.lostAt[m.Slot].IsZero()
	switch awaited := part.Staged+part.Failed < part.Target || !part.Settled(); {
	case awaited && leavesBehind && declaredDead:
		group.Names, group.Target, group.Staged, group.Due, group.Leaving = []string{m.Name}, part.Target, part.Staged, part.Due, part.Leaving
	case awaited:
		n.merged.Awaited = starling.FirstNames(cell.MaxAwaitedNames, n.merged.Awaited, []string{m.Name})
	}
	if group.AfterStart || group.Names != nil {
		n.merged.Faults = starling.AddFaultGroups(n.merged.Faults, group)
	}
}

// lostAfterStart reports whether a machine has disappeared unexpectedly, at a time when it could run the goal's release.
func (c *cellState) lostAfterStart(previous *cellCount, m *starling.Machine, g *starling.Goal) bool {
	switch {
	case previous == nil, m.Ephemeral(), c.announcedLeave(m.Slot), !c.came[m.Slot].IsZero():
		return false
	case previous.missing.Has(m.Slot):
		return previous.lostAfterStart.Has(m.Slot)
	}
	brokenBefore := slices.ContainsFunc(previous.merged.Faults, func(f starling.FaultGroup) bool {
		return !f.AfterStart && slices.Contains(f.Names, m.Name)
	})
	return !brokenBefore && c.due(m, g, false)
}

// reportFaults adds the machines' faults to a report. Downloads count as stalled only when the region's caches have
// held the artifact for a while.
func (r *LeaderState) reportFaults(report *starling.RegionReport, fleet *rpc.CellApp, artifact *starling.Artifact, now time.Time) {
	patience := cell.StalledAfter
	if artifact != nil {
		patience += time.Duration(artifact.Bytes/minPrepareBytesPerSecond) * time.Second
	}
	early := !report.Placing.Placed || now.Sub(r.marks.heldSince(report.App)) < patience
	report.Awaited = fleet.Awaited
	addFaults(report, fleet.Faults, early)
}

// addFaults adds groups of machines to a report's faults, except that stalled ones may still be awaited.
func addFaults(report *starling.RegionReport, groups []starling.FaultGroup, awaitStalled bool) {
	for _, g := range groups {
		if g.Fault == starling.FaultStalled && awaitStalled {
			report.Awaited = starling.FirstNames(cell.MaxAwaitedNames, report.Awaited, g.Names)
		} else {
			report.Faults = append(report.Faults, g)
		}
	}
}

// checkFaults validates the fault groups and awaited machines in a report of a cell or a region.
func checkFaults(groups []starling.FaultGroup, awaited []string) error {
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

// boundBrokenSlots drops unknown faults and oversized bitmaps from a cell's report.
func boundBrokenSlots(faults map[starling.NodeFault]starling.Slots) {
	maps.DeleteFunc(faults, func(f starling.NodeFault, s starling.Slots) bool {
		return !f.Known() || len(s) > (starling.MaxCellMachines+7)/8
	})
}

// BrokenNodes lists the region's nodes that are alive but broken, once for each affected role.
func (r *LeaderState) BrokenNodes(now time.Time) []starling.BrokenNode {
	return slices.Concat(
		r.Cells.brokenMachines(),
		r.brokenWorkers(now),
		r.Caches.brokenCaches(r.Conf.Region),
	)
}

// brokenMachines lists the machines that their cells report as broken, by cell and slot.
func (b *CellBoard) brokenMachines() (all []starling.BrokenNode) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range SortedKeys(b.cells) {
		c := b.cells[name]
		for _, e := range c.accepted {
			for slot, m := range c.machines {
				if fault := e.faultOf(slot); fault != "" && m != nil {
					all = append(all, starling.BrokenNode{Node: m.Name, Region: b.region, Role: starling.RoleMachine, Fault: fault})
				}
			}
		}
	}
	return all
}

func (e *cellEntry) faultOf(slot int) starling.NodeFault {
	for fault, slots := range e.Faults {
		if slots.Has(slot) && e.Alive.Has(slot) {
			return fault
		}
	}
	return ""
}

// SampleBroken counts a region's broken nodes and returns the first. A node with several roles counts once.
func SampleBroken(all []starling.BrokenNode, region string) (int, []starling.BrokenNode) {
	var nodes []starling.BrokenNode
	seen := map[string]bool{}
	for _, n := range all {
		if !seen[n.Node] {
			seen[n.Node], nodes = true, append(nodes, n)
		}
	}
	return len(nodes), boundBrokenSamples(starling.FirstBroken(nodes), region)
}

// boundBrokenSamples truncates the samples exchanged between regions. Both sender and receiver apply it.
func boundBrokenSamples(all []starling.BrokenNode, region string) (out []starling.BrokenNode) {
	for _, n := range all[:min(len(all), starling.MaxListedBroken)] {
		out = append(out, starling.BrokenNode{
			Node: starling.Clip(n.Node, 63), Region: region, Role: starling.Role(starling.Clip(string(n.Role), 63)),
			Fault: starling.NodeFault(starling.Clip(string(n.Fault), 63)), Detail: starling.Clip(n.Detail, MaxToldReasonBytes),
		})
	}
	return out
}

// BrokenWarnings returns one warning for each fault. It omits the full disks that others already report.
func BrokenWarnings(all []starling.BrokenNode, others []starling.Warning) (out []starling.Warning) {
	full := map[string]bool{}
	for _, w := range others {
		if w.Kind == starling.WarningWorkerFull || w.Kind == starling.WarningCacheFull {
			full[w.Subject] = true
		}
	}
	byFault := map[string][]string{}
	for _, n := range all {
		if n.Fault != starling.FaultDiskFull || !full[n.Node] {
			byFault[string(n.Fault)] = append(byFault[string(n.Fault)], n.Node)
		}
	}
	for _, fault := range SortedKeys(byFault) {
		names, cause := slices.Compact(slices.Sorted(slices.Values(byFault[fault]))), starling.NodeFault(fault).Text()
		w := starling.Warning{
			Kind: starling.WarningNodeBroken, Subject: "nodes",
			Text: fmt.Sprintf("%d nodes are broken (%s): %s", len(names), cause, Named(names, "")),
			Hint: "repair them and they will resume work; `starling node list --state broken` shows them all",
		}
		if len(names) == 1 {
			w.Subject, w.Text = names[0], fmt.Sprintf("node %s is broken: %s", names[0], cause)
			w.Hint = "repair it and it will resume work; `starling node status " + names[0] + "` has details"
		}
		if starling.NodeFault(fault) == starling.FaultDiskFull && slices.ContainsFunc(all, starling.BrokenNode.IsFullMachine) {
			w.Hint += "; " + starling.FullMachineHint
		}
		out = append(out, w)
	}
	return out
}
