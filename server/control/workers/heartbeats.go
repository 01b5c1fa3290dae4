package workers

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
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

// NewHeartbeats returns a record without heartbeats.
func NewHeartbeats() *Heartbeats { return &Heartbeats{Heard: map[string]beat{}} }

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

// LastBeat returns the last sign of life under a lease; zero: none yet.
func (b *Heartbeats) LastBeat(key string, lease uint64) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if last := b.Heard[key]; last.lease == lease {
		return last.at
	}
	return time.Time{}
}

// LastHeard returns the last sign of life under each of the present leases, and forgets
// what has none.
func (b *Heartbeats) LastHeard(leases iter.Seq2[string, uint64]) map[string]time.Time {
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

// BuildLeases lists the leases of the deployments that are being built.
func BuildLeases(active []*starling.Deployment) iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for _, d := range active {
			if d.Phase == starling.PhaseBuilding && !yield(d.ID, d.Lease) {
				return
			}
		}
	}
}

// leaseState tracks a lease's first heartbeat. A frozen worker still has its long polls open, so it can be given a job
// that it never starts.
type leaseState int

const (
	leaseHeld    leaseState = iota
	leaseOffered            // the first heartbeat is due within rpc.AcknowledgeWithin
	leaseRevoked            // it did not come; the requeue may not be committed yet
)

// Offer requires a prompt first heartbeat. Call it before the worker learns of the lease, and only for a first attempt,
// so that a slow network cannot use up a job's attempts.
func (b *Heartbeats) Offer(key string, lease uint64, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Heard[key].lease <= lease {
		b.Heard[key] = beat{lease, at, leaseOffered}
	}
}

// Revoked reports whether a lease's first heartbeat came too late.
func (b *Heartbeats) Revoked(key string, lease uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Heard[key].lease == lease && b.Heard[key].state == leaseRevoked
}

// RevokeLate revokes the offers that have expired, and returns the sorted keys of all revoked leases. since gives the age
// of an offer.
func (b *Heartbeats) RevokeLate(since func(time.Time) time.Duration) (keys []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, last := range b.Heard {
		if last.state != leaseHeld && since(last.at) > rpc.AcknowledgeWithin {
			b.Heard[key] = beat{last.lease, last.at, leaseRevoked}
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
