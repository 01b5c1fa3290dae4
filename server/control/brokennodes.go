package control

import (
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
