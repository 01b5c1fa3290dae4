package control

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// A machine reports no progress while it copies files from earlier releases, which is assumed to be at least this fast.
const minPrepareBytesPerSecond = 50 << 20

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

// BrokenNodes lists the region's nodes that are alive but broken, once for each affected role.
func (r *LeaderState) BrokenNodes(now time.Time) []starling.BrokenNode {
	return slices.Concat(
		r.Cells.BrokenMachines(),
		r.brokenWorkers(now),
		r.Caches.Broken(r.Conf.Region),
	)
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
	return len(nodes), bounds.BrokenSamples(starling.FirstBroken(nodes), region)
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
	for _, fault := range slices.Sorted(maps.Keys(byFault)) {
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
