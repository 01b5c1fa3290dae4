package control

import (
	"slices"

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
