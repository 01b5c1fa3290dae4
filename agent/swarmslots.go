package agent

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// trackSlots mirrors which artifacts occupy the swarm.MaxDownloads slots of the swarm.Peer, which ignores further ones.
func (f *swarmRunner) trackSlots(ev swarm.Event) {
	switch ev := ev.(type) {
	case swarm.Begin:
		if len(f.slots) < swarm.MaxDownloads {
			f.slots[ev.Artifact] = true
		}
	case swarm.End:
		delete(f.slots, ev.Artifact)
	}
}

// freeSlot makes room for an artifact, if necessary by leaving the swarm of the one that has been complete longest.
// It returns false if downloads occupy all slots.
func (f *swarmRunner) freeSlot(artifact starling.Digest) bool {
	if f.slots[artifact] || len(f.slots) < swarm.MaxDownloads {
		return true
	}
	var oldest *part
	for other := range f.slots {
		p := f.parts[other]
		if p == nil || f.downloads[other] != nil {
			continue
		}
		if oldest == nil || oldest.whole.IsZero() || !p.whole.IsZero() && p.whole.Before(oldest.whole) {
			oldest = p
		}
	}
	if oldest == nil {
		return false
	}
	oldest.whole = time.Now()
	f.leave(oldest)
	return true
}

// lacksChunks reports whether the sender may need any of an artifact's n chunks. Only such a peer is worth a slot:
// two seeds with all slots occupied would otherwise displace each other's artifacts forever.
func lacksChunks(has swarm.PeerHas, n int) bool {
	if !has.All.Valid(n) {
		return true
	}
	for i := range n {
		if !has.All.Has(i) {
			return true
		}
	}
	return false
}
