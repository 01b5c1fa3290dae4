package cells

import (
	"iter"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/nodeindex"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Reports name machines by slot. A report outlives the roster that it was counted by, and a free slot goes to the
// next machine that joins the cell. That machine must not inherit the state of the previous one.

// noteDepartures forgets the machines of the previous roster that were removed or moved to another cell.
func (c *cellState) noteDepartures(previous []*starling.Machine) {
	c.alive, c.seen = slices.Clone(c.alive), slices.Clone(c.seen) // callers may still read the old ones
	for slot, was := range previous {
		if m := c.machineAt(slot); was != nil && (m == nil || !sameInstance(was, m)) {
			c.vacated[slot] = c.cell.Version
			c.alive.Clear(slot)
			c.seen.Clear(slot)
			delete(c.lostAt, slot)
		}
	}
	for _, e := range c.reports {
		c.excludeDeparted(e)
	}
}

// excludeDeparted clears the slots that were vacated after a report was computed.
func (c *cellState) excludeDeparted(e *cellEntry) {
	if e.Version >= c.cell.Version {
		return
	}
	e.Alive = slices.Clone(e.Alive)
	for slot := range 8 * len(e.Alive) {
		if e.Alive.Has(slot) && !c.sameMachine(e, slot) {
			e.Alive.Clear(slot)
			e.outdated = true
		}
	}
}

// sameMachine reports whether a slot holds the same machine as when the report was computed.
func (c *cellState) sameMachine(e *cellEntry, slot int) bool {
	return c.machineAt(slot) != nil && c.vacated[slot] <= e.Version
}

// machineAt returns the machine in a slot, or nil.
func (c *cellState) machineAt(slot int) *starling.Machine {
	if slot < len(c.machines) {
		return c.machines[slot]
	}
	return nil
}

// fewIrregular machines are cheaper to test one by one than to look up in the index.
const fewIrregular = 16

// slotIndex lets a count visit only the machines that concern it. It is reset when the cell's roster changes.
type slotIndex struct {
	nodes     *nodeindex.Index
	irregular []int // nil: not computed since liveness changed
}

// matching returns the slots of the machines that match, whatever their standing.
func (c *cellState) matching(sel starling.AnyOf) []int {
	if c.index.nodes == nil {
		var n starling.Node
		c.index.nodes = nodeindex.New(len(c.machines), func(slot int) *starling.Node {
			if c.machines[slot] == nil {
				return nil
			}
			n = c.node(c.machines[slot])
			return &n
		})
	}
	return c.index.nodes.Select(sel)
}

// selectedBy yields the slots and machines that a goal's present or former targets match, whatever their standing.
func (c *cellState) selectedBy(g *starling.Goal, sel starling.Selector) iter.Seq2[int, *starling.Machine] {
	return c.machinesAt(c.matching(append(g.FormerTargets(), sel)))
}

// irregular yields the machines that are cordoned, or that no report shows.
func (c *cellState) irregular() iter.Seq2[int, *starling.Machine] {
	return c.machinesAt(c.irregularSlots())
}

func (c *cellState) irregularSlots() []int {
	if c.index.irregular == nil {
		c.index.irregular = []int{}
		for slot, m := range c.machines {
			if m != nil && !c.regular(slot) {
				c.index.irregular = append(c.index.irregular, slot)
			}
		}
	}
	return c.index.irregular
}

func (c *cellState) regular(slot int) bool { return !c.machines[slot].Cordoned && c.alive.Has(slot) }

// irregularOf is irregular, but may omit machines that do not match.
func (c *cellState) irregularOf(sel starling.AnyOf) iter.Seq2[int, *starling.Machine] {
	if len(c.irregularSlots()) <= fewIrregular {
		return c.irregular()
	}
	return c.machinesAt(slices.DeleteFunc(c.matching(sel), c.regular))
}

func (c *cellState) machinesAt(slots []int) iter.Seq2[int, *starling.Machine] {
	return func(yield func(int, *starling.Machine) bool) {
		for _, slot := range slots {
			if !yield(slot, c.machines[slot]) {
				return
			}
		}
	}
}

// suspectGrace returns how long a machine remains a target of a deployment after reports stopped showing it. Under
// load, gossip declares live machines dead for a few seconds. Waiting for one must not use up a short deadline.
func suspectGrace(g *starling.Goal) time.Duration {
	grace := rpc.SuspectGrace
	if g.Deploy.Upgrade { // an agent whose new binary hangs must block its wave until it has reverted
		grace += starling.MaxUpgradeTimeout
	}
	for _, limit := range []starling.Duration{g.Deploy.Deadline, g.Deploy.Strategy.ProgressDeadline} {
		if limit > 0 {
			grace = min(grace, limit.D()/3)
		}
	}
	return grace
}

// noteSuspects starts the grace period of machines that the accepted reports no longer show, and ends that of machines
// that are back or have shut down. A new leader learns from the speaker who disappeared just before its term.
func (c *cellState) noteSuspects(wasAlive starling.Slots, now time.Time) {
	var left starling.Slots
	for _, e := range c.accepted {
		left = left.Union(e.Left)
	}
	suspected := func(slot int) bool {
		return slices.ContainsFunc(c.accepted, func(e *cellEntry) bool { return e.Suspected.Has(slot) && c.sameMachine(e, slot) })
	}
	if len(c.accepted) == 0 {
		now = c.heardAt.Add(rpc.CellSilentAfter) // when the last report expired
	}
	for slot, m := range c.machines {
		switch {
		case m == nil || c.alive.Has(slot) || left.Has(slot):
			delete(c.lostAt, slot)
		case wasAlive.Has(slot) || suspected(slot) && c.lostAt[slot].IsZero():
			c.lostAt[slot] = now
		}
	}
}

// addLastKnown counts a suspected machine in the state that it last reported, so that one that has done its part
// neither holds up a wave nor restarts its bake.
func (c *cellState) addLastKnown(n *starling.Counts, m *starling.Machine, g *starling.Goal) {
	for _, e := range c.accepted {
		a := e.on(g)
		if a == nil || !c.sameMachine(e, m.Slot) {
			continue
		}
		switch last := &a.LastKnown; {
		case last.Failed.Has(m.Slot):
			n.Failed++
			if !c.due(m, g, false) {
				n.Due++
			}
		case last.Healthy.Has(m.Slot) && c.due(m, g, false):
			n.Staged++
			n.Healthy++
		case last.Healthy.Has(m.Slot), last.Staged.Has(m.Slot):
			n.Staged++
		default:
			continue
		}
		return
	}
}
