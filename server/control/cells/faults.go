package cells

import (
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/pkg/starling"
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

// boundBrokenSlots drops unknown faults and oversized bitmaps from a cell's report.
func boundBrokenSlots(faults map[starling.NodeFault]starling.Slots) {
	maps.DeleteFunc(faults, func(f starling.NodeFault, s starling.Slots) bool {
		return !f.Known() || len(s) > (starling.MaxCellMachines+7)/8
	})
}

// BrokenMachines lists the machines that their cells report as broken, by cell and slot.
func (b *Board) BrokenMachines() (all []starling.BrokenNode) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(b.cells)) {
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
