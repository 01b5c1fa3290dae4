package replicator

import (
	"maps"
	"slices"
	"time"
)

// A cache holds tens of thousands of artifacts, and its loop runs for every chunk. So the loop examines only the working
// jobs. Whatever may disturb a job at rest must wake it.

// atRest reports whether the job is complete, and no deployment waits for that to be reported.
func (j *job) atRest() bool {
	return (j.told || j.deployment == "") && j.planned && !j.planning && !j.busy() && len(j.missing) == 0 && j.drained() && j.span == nil && j.refill.cancel == nil
}

// wake adds a job to the working ones, unless it is no longer wanted.
func (r *Replicator) wake(j *job) {
	if r.jobs[j.artifact] == j {
		r.working[j], r.unreported = true, true
	}
}

// wakeAll finds the working jobs after an event that may have changed any. Those that only await a routine plan go into
// the backlog: after a start, or a change of the caches, that is all of them.
func (r *Replicator) wakeAll() {
	r.working, r.backlog, r.unreported = map[*job]bool{}, nil, true
	for _, j := range r.jobs {
		switch {
		case j.atRest():
		case j.due && !j.planning && !j.failed && len(j.missing) == 0 && j.deployment == "" && j.build == "":
			j.told, r.backlog = false, append(r.backlog, j)
		default:
			r.working[j] = true
		}
	}
	slices.SortFunc(r.backlog, byUrgency)
}

const maxAdmitted = 16

// admit wakes jobs of the backlog until maxAdmitted await a plan.
func (r *Replicator) admit(now time.Time) {
	room := maxAdmitted
	for j := range r.working {
		if j.due && !now.Before(j.notBefore) {
			room--
		}
	}
	for ; room > 0 && len(r.backlog) > 0; room, r.backlog = room-1, r.backlog[1:] {
		r.wake(r.backlog[0])
	}
}

func (r *Replicator) dropResting() {
	r.unreported = r.unreported || len(r.working) > 0
	maps.DeleteFunc(r.working, func(j *job, _ bool) bool { return j.atRest() })
}
