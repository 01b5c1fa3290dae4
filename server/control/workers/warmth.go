package workers

import (
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Warmth maps each app that a worker has built to the lease of its last successful build. A higher lease means a more
// recent build cache.
type Warmth map[string]uint64

// WarmthOf returns the Warmth of the caches that a worker reports.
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

// maxWarmComparisons bounds the job and slot pairs that one Take compares. Remaining jobs go to the slots that have waited longest.
const maxWarmComparisons = 100_000

// takeWarm assigns up to free jobs to slots that have built their app before. It considers only jobs that would be
// leased now anyway, so no job waits for a warm worker. order is the job order, or empty if there are enough slots for
// all.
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
	looks := maxWarmComparisons
	for _, j := range jobs {
		if looks -= len(idle); looks < 0 || len(batch) == min(free, raftfsm.MaxEntryCommands) {
			break
		}
		if d.picked[j.ID] {
			continue
		}
		if a := warmest(idle, j); a != nil && a.taken.CompareAndSwap(false, true) { // else its caller has gone
			a.Pick = j.ID
			d.picked[j.ID], d.Busy[a.Worker] = true, true
			batch = append(batch, a)
		}
	}
	d.Waiting = slices.DeleteFunc(d.Waiting, func(a *LeaseWaiter) bool { return a.Pick != "" })
	return batch
}

// warmest returns the slot that built the job's app most recently, the first on a tie, or nil if none has.
func warmest(idle []*LeaseWaiter, j *starling.Deployment) (best *LeaseWaiter) {
	for _, a := range idle {
		if a.Pick == "" && a.Warm[j.App] > 0 && (best == nil || a.Warm[j.App] > best.Warm[j.App]) {
			best = a
		}
	}
	return best
}

// warmthFor returns a function that gives a slot's warmth for a job. Layers cannot be restored on another worker, so a
// Dockerfile's last build also counts where a request cannot list it: the request is older, or its list is full.
func warmthFor(v raftfsm.View, j *starling.Deployment) func(*LeaseWaiter) uint64 {
	var recent []*starling.Deployment
	if NeedsDockerfileWorker(j) {
		recent = v.Deployments(starling.DeploymentFilter{App: j.App, Limit: failedBuildHistory, Kinds: starling.DeploymentsAndBuilds})
	}
	last := slices.IndexFunc(recent, func(d *starling.Deployment) bool {
		return NeedsDockerfileWorker(d) && d.Worker != "" && !d.Artifact.IsZero() && !d.CacheHit
	})
	return func(a *LeaseWaiter) uint64 {
		builtLast := last >= 0 && workerOf(recent[last].Worker) == workerOf(a.Worker)
		if builtLast && (slices.Contains(a.Holding, recent[last].ID) || len(a.Warm) == rpc.MaxBuildCaches) {
			return v.Index() // no lease is higher
		}
		return a.Warm[j.App]
	}
}
