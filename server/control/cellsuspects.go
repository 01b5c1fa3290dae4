package control

import (
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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
	var suspected, left starling.Slots
	for _, e := range c.accepted {
		suspected, left = suspected.Union(e.Suspected), left.Union(e.Left)
	}
	if len(c.accepted) == 0 {
		now = c.heardAt.Add(rpc.CellSilentAfter) // when the last report expired
	}
	for slot, m := range c.machines {
		switch {
		case m == nil || c.alive.Has(slot) || left.Has(slot):
			delete(c.lostAt, slot)
		case wasAlive.Has(slot) || suspected.Has(slot) && c.lostAt[slot].IsZero():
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
