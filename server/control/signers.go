package control

import (
	"cmp"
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

// takeMatched assigns up to free jobs, in order, each to its best slot. Counting jobs
// is not enough here: a slot that is eligible for none would cause an endless series of log entries.
func (d *LeaseQueue) takeMatched(v raftfsm.View, free int) (batch []*LeaseWaiter) {
	jobs, able := v.Buildable(), d.dockerfileSlots()
	hasSlot := func(j *starling.Deployment) bool { return len(able) > 0 || !needsDockerfileWorker(j) }
	if !slices.ContainsFunc(jobs, hasSlot) {
		return nil
	}
	for _, j := range d.Line.order(v, jobs, d.picked, hasSlot) {
		if len(batch) == min(free, len(d.Waiting), raftfsm.MaxEntryCommands) {
			break
		}
		slots := d.Waiting
		if needsDockerfileWorker(j) {
			slots = able
		}
		best := d.bestSlot(v, j, slots)
		if best != nil && best.taken.CompareAndSwap(false, true) { // else its caller has gone
			best.Pick, best.noRefs, best.images = j.ID, !best.Refs, j.Spec.UsesImageSettings()
			d.picked[j.ID], d.Busy[best.Worker] = true, true
			batch = append(batch, best)
		}
	}
	d.Waiting = slices.DeleteFunc(d.Waiting, func(a *LeaseWaiter) bool { return a.Pick != "" })
	return batch
}

// bestSlot returns the eligible slot whose worker has not failed the app, or else failed it longest ago. BuildKit for a
// Dockerfile, and then the newest build cache, break a tie. Only idle slots are compared, so these preferences delay no build. It returns nil if none is eligible.
func (d *LeaseQueue) bestSlot(v raftfsm.View, j *starling.Deployment, slots []*LeaseWaiter) *LeaseWaiter {
	job := BuildJob(j)
	var eligible []*LeaseWaiter
	for _, a := range slots {
		supported := (a.Refs || !j.NeedsNewWorker()) && (a.Images || !j.Spec.UsesImageSettings())
		if !d.Busy[a.Worker] && !a.taken.Load() && supported && j.MayBeBuiltBy(a.Worker) && !d.excludes(a, job) {
			eligible = append(eligible, a)
		}
	}
	if len(eligible) == 0 {
		return nil
	}
	failures, warmth := recentFailures(v, j), warmthFor(v, j)
	engine := func(a *LeaseWaiter) int {
		if needsDockerfileWorker(j) && d.HasBuildKit(workerOf(a.Worker)) {
			return 0
		}
		return 1
	}
	return slices.MinFunc(eligible, func(a, b *LeaseWaiter) int {
		return cmp.Or(cmp.Compare(failures[workerOf(a.Worker)], failures[workerOf(b.Worker)]), engine(a)-engine(b), cmp.Compare(warmth(b), warmth(a)))
	})
}
