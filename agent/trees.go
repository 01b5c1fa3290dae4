package agent

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// place returns this machine's place in the trees of those members that fetch new releases.
func (d *download) place(members []swarm.Member) swarm.Place {
	a, speaker := d.app.a, ""
	if a.conf.Speaker != nil {
		speaker = a.conf.Speaker()
	}
	if a.learned != nil && len(a.learned.idle) > 0 {
		idle := slices.Sorted(slices.Values(a.learned.idle))
		members = slices.DeleteFunc(slices.Clone(members), func(m swarm.Member) bool {
			_, found := slices.BinarySearch(idle, m.Name)
			return found
		})
	}
	return swarm.PlaceOf(d.f.node.Name, members, speaker)
}

// relay tells this machine's children whether to wait for an artifact's chunks.
func (f *swarmRunner) relay(e swarm.Relay) {
	d, patience := f.downloads[e.Artifact], time.Duration(0)
	if d == nil {
		return
	}
	if e.On {
		patience = swarm.WaitForStripe
	} else if e.Reason != "" {
		d.log.Info("leaving the trees for the swarm", "reason", e.Reason)
	}
	f.catalog.setPatience(e.Artifact, patience)
}

// Relay is blobcache.ServerConfig.Relay for this machine.
func (a *Agent) Relay(artifact starling.Digest) (patience time.Duration, changed <-chan struct{}) {
	c, contended := a.catalog, a.conf.Load.Contended()
	c.mu.RLock()
	defer c.mu.RUnlock()
	patience, known := c.patience[artifact]
	if !known {
		patience = swarm.WaitForGoal
	}
	if contended {
		patience *= swarm.ContendedGain
	}
	return patience, c.relayed.Next()
}

func (c *catalog) setPatience(artifact starling.Digest, patience time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.patience == nil {
		c.patience = map[starling.Digest]time.Duration{}
	}
	c.patience[artifact] = patience
	c.relayed.Notify()
}

func (c *catalog) dropPatience(artifact starling.Digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.patience, artifact)
}
