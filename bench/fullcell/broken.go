package fullcell

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/bench/rig/memnet"
)

// defect is the way in which a machine is broken.
type defect string

const (
	badDisk  defect = "disk" // it cannot read or write its apps' folder
	hung     defect = "hung" // it gossips, so it counts as alive, but neither sends nor receives anything else
	dead     defect = "dead"
	slowLink defect = "slow"
)

var defects = []defect{badDisk, hung, dead, slowLink}

const (
	gossipPort = 7473
	slowFactor = 10
)

// keepsBroken reports whether a step runs while --broken applies. The others have faults of their own, or count all machines.
func keepsBroken(step string) bool { return step == "update" || step == "rollback" }

// breakMachines gives a random share of the machines the defects in turn. Nothing waits until they are noticed.
func (c *cluster) breakMachines() (err error) {
	count := int(math.Round(c.Broken * float64(len(c.machines))))
	for n, i := range c.rng.Perm(len(c.machines))[:count] {
		h := c.machines[i]
		h.defect = defects[n%len(defects)]
		c.result.Broken[h.defect]++
		switch h.defect {
		case badDisk:
			err = cmp.Or(err, os.Rename(h.apps(), h.apps()+".away"), os.WriteFile(h.apps(), nil, 0o600))
		case hung:
			h.network.Impair(memnet.Impairment{OnlyPort: gossipPort})
		case dead:
			c.powerOff([]*host{h})
		case slowLink:
			h.network.Impair(memnet.Impairment{Slowdown: slowFactor})
		}
	}
	return err
}

// repair ends the defects, and waits until those machines have caught up without another deployment.
func (c *cluster) repair(out *stepResult) (err error) {
	broken := c.machinesWhere(func(h *host) bool { return h.defect != "" })
	for _, h := range broken {
		switch h.defect {
		case badDisk:
			err = cmp.Or(err, os.Remove(h.apps()), os.Rename(h.apps()+".away", h.apps()))
		case dead:
			awaitStopped([]*host{h})
			c.powerOn([]*host{h})
		case hung, slowLink:
			h.network.Impair(memnet.Impairment{})
		}
		h.defect = ""
	}
	if err != nil {
		return fmt.Errorf("repair a disk: %w", err)
	}
	if out.FetchedS, err = c.awaitEach(broken, pollEvery, c.checkAllFiles); err != nil {
		return err
	}
	return c.awaitCounts(out)
}

// sound returns the machines without a defect. Only their times are measured.
func (c *cluster) sound() []*host {
	return c.machinesWhere(func(h *host) bool { return h.defect == "" })
}

// awaited returns the machines that a deployment must not leave behind.
func (c *cluster) awaited() []*host {
	return c.machinesWhere(func(h *host) bool { return slices.Contains([]defect{"", slowLink}, h.defect) })
}

func (h *host) apps() string { return filepath.Join(h.dir, "data/machine/apps") }
