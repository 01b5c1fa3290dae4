package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
		out = append(out, w)
	}
	return out
}
