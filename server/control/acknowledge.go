package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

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

// revokeLate revokes the offers that have expired, and returns the sorted keys of all revoked leases.
func (b *Heartbeats) revokeLate(o *Observations) (keys []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, last := range b.Heard {
		if last.state != leaseHeld && o.since(last.at) > rpc.AcknowledgeWithin {
			b.Heard[key] = beat{last.lease, last.at, leaseRevoked}
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// unacknowledged requeues the builds and hooks whose workers have not started them.
func (r *LeaderState) unacknowledged(v raftfsm.View, o *Observations) (out []Decision) {
	reason := func(worker string) string {
		return fmt.Sprintf("worker %s did not start it within %s", worker, rpc.AcknowledgeWithin)
	}
	for _, id := range r.Builds.revokeLate(o) {
		if d, ok := v.Deployment(id); ok && d.Phase == starling.PhaseBuilding && r.Builds.Revoked(id, d.Lease) {
			out = append(out, Decision{raftfsm.TypeJobRequeue, raftfsm.JobRequeue{ID: id, Lease: d.Lease, Reason: reason(d.Worker)}})
		}
	}
	for _, key := range r.Hooks.revokeLate(o) {
		id, name, _ := strings.Cut(key, "/")
		if d, ok := v.Deployment(id); ok {
			if h := d.Hook(name); h != nil && r.Hooks.Revoked(key, h.Lease) {
				out = append(out, Decision{raftfsm.TypeHookRequeue, raftfsm.HookRequeue{ID: id, Hook: name, Lease: h.Lease, Reason: reason(h.Worker)}})
			}
		}
	}
	return out
}

// recordLostBuilds keeps requeued builds from going to another slot of the same silent worker.
func (r *LeaderState) recordLostBuilds(v raftfsm.View, decisions []Decision) {
	for _, decision := range decisions {
		if requeue, ok := decision.Payload.(raftfsm.JobRequeue); ok {
			if d, ok := v.Deployment(requeue.ID); ok {
				r.Workers.lost(workerOf(d.Worker), d.ID)
			}
		}
	}
}
