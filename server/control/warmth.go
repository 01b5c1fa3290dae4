package control

import (
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Warmth is which apps a worker has built, with the lease of its last good build of each: the higher, the more of
// what the next one needs is there.
type Warmth map[string]uint64

// WarmthOf returns what a worker says of itself.
func WarmthOf(caches []rpc.BuildCache) Warmth {
	if len(caches) == 0 {
		return nil
	}
	w := make(Warmth, len(caches))
	for _, c := range caches {
		w[c.App] = max(w[c.App], c.Lease)
	}
	return w
}

// maxWarmLooks bounds the looks at pairs of a job and a slot in one Take: what is beyond goes to whoever has waited longest.
const maxWarmLooks = 100_000

// takeWarm takes those who have built the app of a job before, with that job. It hands out only jobs that are handed
// out now in any case, free of them at most, so none ever waits for a warm worker. order is theirs, empty where there
// are enough slots for all.
func (d *LeaseQueue) takeWarm(v raftfsm.View, order []string, free int) (batch []*LeaseWaiter) {
	idle := slices.DeleteFunc(slices.Clone(d.Waiting), func(a *LeaseWaiter) bool { return d.Busy[a.Worker] })
	if free <= 0 || !slices.ContainsFunc(idle, func(a *LeaseWaiter) bool { return len(a.Warm) > 0 }) {
		return nil
	}
	jobs := v.Buildable()
	if len(order) > 0 { // the others are not handed out yet
		jobs = jobs[:0]
		for _, id := range order[:min(len(order), len(idle))] {
			if j, ok := v.Deployment(id); ok {
				jobs = append(jobs, j)
			}
		}
	}
	looks := maxWarmLooks
	for _, j := range jobs {
		if looks -= len(idle); looks < 0 || len(batch) == min(free, raftfsm.MaxEntryCommands) {
			break
		}
		if d.Line.picked[j.ID] {
			continue
		}
		if a := warmest(idle, j); a != nil && a.taken.CompareAndSwap(false, true) { // else its caller has gone
			a.Pick = j.ID
			d.Line.picked[j.ID], d.Busy[a.Worker] = true, true
			batch = append(batch, a)
		}
	}
	d.Waiting = slices.DeleteFunc(d.Waiting, func(a *LeaseWaiter) bool { return a.Pick != "" })
	return batch
}

// warmest returns who has built the job's app last, the first of equals, or nil if nobody has.
func warmest(idle []*LeaseWaiter, j *starling.Deployment) (best *LeaseWaiter) {
	for _, a := range idle {
		if a.Pick == "" && a.Warm[j.App] > 0 && (best == nil || a.Warm[j.App] > best.Warm[j.App]) && (a.Refs || !j.NeedsNewWorker()) {
			best = a
		}
	}
	return best
}
