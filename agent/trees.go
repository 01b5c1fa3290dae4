package agent

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// place returns this machine's place in the distribution trees. Members that do not fetch new releases are left out of them.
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

// relayState says how long children may wait for the chunks of a download.
type relayState struct {
	patience time.Duration
	order    int // the swarm.Place.Order that a child must have; 0: any
}

// relay tells this machine's children whether to wait for an artifact's chunks.
func (f *swarmRunner) relay(e swarm.Relay) {
	d, state := f.downloads[e.Artifact], relayState{}
	if d == nil {
		return
	}
	if e.On {
		state = relayState{swarm.WaitForStripe, e.Order}
	} else if e.Reason != "" {
		d.log.Info("leaving the trees for the swarm", "reason", e.Reason)
	}
	f.catalog.setRelay(e.Artifact, state)
}

// Relay is blobcache.ServerConfig.Relay for this machine.
func (a *Agent) Relay(artifact starling.Digest, order int) (patience time.Duration, changed <-chan struct{}) {
	c, contended := a.catalog, a.conf.Load.Contended()
	c.mu.RLock()
	defer c.mu.RUnlock()
	if state, known := c.relays[artifact]; !known {
		patience = swarm.WaitForGoal
	} else if state.order == 0 || state.order == order {
		patience = state.patience
	}
	if contended {
		patience *= swarm.ContendedGain
	}
	return patience, c.relayed.Next()
}

func (c *catalog) setRelay(artifact starling.Digest, state relayState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.relays == nil {
		c.relays = map[starling.Digest]relayState{}
	}
	c.relays[artifact] = state
	c.relayed.Notify()
}

func (c *catalog) dropRelay(artifact starling.Digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.relays, artifact)
}
