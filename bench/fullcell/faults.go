package fullcell

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// holdFault waits until a fault is to end, and notes when the servers had detected it.
func (c *cluster) holdFault(out *stepResult) {
	out.DetectedS, _ = c.watchCounts(func(watched, _ time.Duration) bool { return watched >= c.FaultFor }) // it may end undetected
}

// outage turns hosts off and on again.
func (c *cluster) outage(out *stepResult, hosts []*host) error {
	c.powerOff(hosts)
	c.holdFault(out)
	awaitStopped(hosts)
	c.powerOn(hosts)
	return c.awaitCounts(out)
}

func (c *cluster) machinesWhere(keep func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(c.machines), func(h *host) bool { return !keep(h) })
}

func (c *cluster) powerCut(out *stepResult) error { return c.outage(out, c.machines) }

func (c *cluster) loseRack(out *stepResult) error {
	return c.outage(out, c.machinesWhere(func(h *host) bool { return h.rack == 1 }))
}

func (c *cluster) loseRelays(out *stepResult) error {
	name, err := c.cellName()
	if err != nil {
		return err
	}
	var names []string
	for _, h := range c.machines {
		names = append(names, h.name)
	}
	relays := cell.Rank(name, names, rpc.CellRelays)
	return c.outage(out, c.machinesWhere(func(h *host) bool { return slices.Contains(relays, h.name) }))
}

// partition separates every third rack from the other racks, the servers and the cache.
func (c *cluster) partition(out *stepResult) error {
	move := func(side int) {
		for _, h := range c.machinesWhere(func(h *host) bool { return h.rack%3 == 0 }) {
			h.network.SetSide(side)
			c.truth.set(h, false, side != 0)
		}
	}
	move(1)
	c.holdFault(out)
	move(0)
	return c.awaitCounts(out)
}

// replace turns every tenth machine off during a deployment, removes it, and starts a new one in its rack.
// The fault ends when the new machines have every app's files.
func (c *cluster) replace(out *stepResult) error {
	if _, err := c.newRelease(smallApp, smallAppBytes); err != nil {
		return err
	}
	d, err := c.submit(smallApp)
	if err != nil {
		return err
	}
	time.Sleep(50 * time.Millisecond)
	var old, fresh []*host
	for i := 0; i < len(c.machines); i += 10 {
		h, err := c.addHost(starling.RoleMachine, c.machines[i].rack)
		if err != nil {
			return err
		}
		old, fresh, c.machines[i] = append(old, c.machines[i]), append(fresh, h), h
	}
	c.powerOff(old)
	for _, h := range old {
		if err := c.api.RemoveNode(c.ctx, h.name, true); err != nil {
			return err
		}
	}
	c.powerOn(fresh)
	if _, err := c.awaitEach(fresh, pollEvery, c.checkAllFiles); err != nil {
		return err
	}
	out.FetchedS = time.Since(d.CreatedAt).Seconds()
	err = cmp.Or(c.awaitCounts(out), c.awaitSuccess(d, out))
	for _, h := range c.machines {
		err = cmp.Or(err, c.checkFiles(h, smallApp))
	}
	return err
}
