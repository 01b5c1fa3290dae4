package control

import (
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Heartbeats holds the heartbeats of what runs under leases: of builds, by deployment, or of
// hooks, by HookKey. It lives in the leader's memory, for one term.
type Heartbeats struct {
	mu    sync.Mutex
	Heard map[string]beat
}

// beat is the last sign of life under one lease.
type beat struct {
	lease uint64
	at    time.Time
	state leaseState
}

func newHeartbeats() *Heartbeats { return &Heartbeats{Heard: map[string]beat{}} }

// Beat notes a sign of life. An older lease never overwrites a newer one, nor does an
// earlier time a later one: of two requests the first may be noted last.
func (b *Heartbeats) Beat(key string, lease uint64, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := b.Heard[key]
	if last.lease < lease || last.lease == lease && last.state != leaseRevoked && !at.Before(last.at) {
		b.Heard[key] = beat{lease: lease, at: at}
	} else if last.lease == lease && last.state == leaseOffered {
		b.Heard[key] = beat{lease: lease, at: last.at}
	}
}

// of returns the last sign of life under a lease; zero: none yet.
func (b *Heartbeats) of(key string, lease uint64) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if last := b.Heard[key]; last.lease == lease {
		return last.at
	}
	return time.Time{}
}

// lastHeard returns the last sign of life under each of the present leases, and forgets
// what has none.
func (b *Heartbeats) lastHeard(leases iter.Seq2[string, uint64]) map[string]time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.Heard) == 0 {
		return nil
	}
	out := make(map[string]time.Time, len(b.Heard))
	leased := make(map[string]bool, len(b.Heard))
	for key, lease := range leases {
		leased[key] = true
		if last, ok := b.Heard[key]; ok && last.lease == lease {
			out[key] = last.at
		}
	}
	maps.DeleteFunc(b.Heard, func(key string, _ beat) bool { return !leased[key] })
	return out
}

// buildLeases lists the leases of the deployments that are being built.
func buildLeases(active []*starling.Deployment) iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for _, d := range active {
			if d.Phase == starling.PhaseBuilding && !yield(d.ID, d.Lease) {
				return
			}
		}
	}
}

// silence is for how long a worker has shown no sign of life since it began something. A
// new leader gives every worker a fresh lease.
func (o *Observations) silence(began, heard time.Time) time.Duration {
	last := o.Since
	for _, at := range []time.Time{began, heard} {
		if at.After(last) {
			last = at
		}
	}
	return o.since(last)
}
