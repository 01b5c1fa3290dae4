package control

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// waitsForSigner reports whether a job waits that only some workers may build.
func waitsForSigner(v raftfsm.View) bool {
	return v.Level() >= raftfsm.LevelAccess &&
		slices.ContainsFunc(v.Buildable(), func(j *starling.Deployment) bool {
			return j.Spec.Deploy.Provenance.NamesSigners() || j.Spec.UsesImageSettings()
		})
}

// takeMatched assigns up to free jobs, in order, each to the eligible slot with the newest build cache. Counting jobs
// is not enough here: a slot that is eligible for none would cause an endless series of log entries.
func (d *LeaseQueue) takeMatched(v raftfsm.View, free int) (batch []*LeaseWaiter) {
	for _, j := range d.Line.Order(v, d.picked) {
		if len(batch) == min(free, len(d.Waiting), raftfsm.MaxEntryCommands) {
			break
		}
		var best *LeaseWaiter
		for _, a := range d.Waiting {
			if !d.Busy[a.Worker] && !a.taken.Load() && (best == nil || a.Warm[j.App] > best.Warm[j.App]) &&
				(a.Refs || !j.NeedsNewWorker()) && (a.Images || !j.Spec.UsesImageSettings()) && j.MayBeBuiltBy(a.Worker) && !d.excludes(a, BuildJob(j)) {
				best = a
			}
		}
		if best != nil && best.taken.CompareAndSwap(false, true) { // else its caller has gone
			best.Pick, best.noRefs, best.images = j.ID, !best.Refs, j.Spec.UsesImageSettings()
			d.picked[j.ID], d.Busy[best.Worker] = true, true
			batch = append(batch, best)
		}
	}
	d.Waiting = slices.DeleteFunc(d.Waiting, func(a *LeaseWaiter) bool { return a.Pick != "" })
	return batch
}
