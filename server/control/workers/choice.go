package workers

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// failedBuildHistory is how many of an app's deployments are searched for failed builds.
const failedBuildHistory = 16

// maxNamed bounds the workers that one sentence names.
const maxNamed = 5

// workersOf returns the test of build.workers, or nil if the app has none. An invalid selector matches no worker.
func workersOf(app *starling.App) func(*starling.Node) bool {
	if !app.SelectsWorkers() {
		return nil
	}
	selector, err := app.WorkerSelector()
	return func(n *starling.Node) bool { return err == nil && n != nil && selector.Matches(n) }
}

func (j Job) matches(n *starling.Node) bool { return j.selects == nil || j.selects(n) }

// restrictsWorkers reports whether a worker is out of service, or a queued build suits only some workers.
func restrictsWorkers(v raftfsm.View) bool {
	selects := func(d *starling.Deployment) bool { return d.Spec.SelectsWorkers() || NeedsDockerfileWorker(d) }
	return len(v.DrainingWorkers()) > 0 || slices.ContainsFunc(v.Buildable(), selects)
}

// suits reports whether a job selects a worker, and the worker has the tools for it. It needs b.mu.
func (b *Board) suits(worker string, job Job) bool {
	return job.matches(b.members[worker]) && (!NeedsDockerfileWorker(job.Build) || b.dockerfileProblem(worker) == "")
}

// permits reports whether a worker is in service, and suits the job. It needs b.mu.
func (b *Board) permits(v raftfsm.View, worker string, job Job) bool {
	if !b.suits(worker, job) {
		return false
	}
	_, draining := v.DrainingWorker(worker)
	return !draining
}

// MayQuery reports whether a worker may read an app's repository or registry. A broken worker would answer first, with
// its own error, so it may only if there is no other.
func (b *Board) MayQuery(v raftfsm.View, worker string, app *starling.App, now time.Time) bool {
	job := QueryJob(app)
	excluded := b.Excludes(v, worker, job, now)
	b.mu.Lock()
	defer b.mu.Unlock()
	return !excluded || b.permits(v, worker, job) && !b.hasOther(v, worker, job, now)
}

// NonePermitted says how cordons, build.workers or missing tools keep every live worker from a job, or returns "". b may be nil.
func (b *Board) NonePermitted(v raftfsm.View, job Job) string {
	if b == nil {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if NeedsDockerfileWorker(job.Build) {
		if why := b.noDockerfileWorker(job); why != "" {
			return why
		}
	}
	var draining []string
	for name, n := range b.members {
		switch {
		case !n.Alive, !b.suits(name, job):
		case b.permits(v, name, job):
			return ""
		default:
			draining = append(draining, name)
		}
	}
	slices.Sort(draining)
	switch {
	case len(draining) > 0:
		return fmt.Sprintf("every worker that could run it is cordoned or draining (%s): run `starling node undrain NAME`", namelist.First(draining, maxNamed))
	case job.selects != nil:
		return "no live worker matches the app's build.workers: set worker.tags on one, or change the app and deploy again"
	}
	return ""
}

// recentFailures ranks the workers that have failed the builds of a job's app since the last successful one. A later failure has a higher rank.
// A single failure of other code is probably that code's fault, so its correction stays with the worker that has the checkout and the tools.
func recentFailures(v raftfsm.View, job *starling.Deployment) map[string]int {
	ranks, failures, repeated := map[string]int{}, 0, job.Rebuild
	for age, d := range v.Deployments(starling.DeploymentFilter{App: job.App, Limit: failedBuildHistory, Kinds: starling.DeploymentsAndBuilds}) {
		if worker := d.FailedWorker(); worker != "" {
			ranks[worker] = max(ranks[worker], failedBuildHistory-age)
			failures, repeated = failures+1, repeated || !knownToDiffer(d, job)
		} else if d.Worker != "" && !d.Artifact.IsZero() && !d.CacheHit {
			break
		}
	}
	if failures == 1 && !repeated {
		return nil
	}
	return ranks
}

// knownToDiffer reports whether two jobs ask for different code. A ref may be any commit, until a build has resolved it.
func knownToDiffer(a, b *starling.Deployment) bool {
	differ := func(x, y string) bool { return x != "" && y != "" && x != y }
	return differ(a.SHA, b.SHA) || differ(a.Ref, b.Ref) || differ(a.Image, b.Image)
}

// repeatsFailure reports whether there is a choice of slots for a build that follows a failed one. order is as for takeWarm.
func (d *LeaseQueue) repeatsFailure(v raftfsm.View, order []string) bool {
	next := order[:min(len(order), len(d.Waiting))]
	return len(d.Waiting) > 1 && slices.ContainsFunc(v.Buildable(), func(j *starling.Deployment) bool {
		return (len(next) == 0 || slices.Contains(next, j.ID)) && len(recentFailures(v, j)) > 0
	})
}

// waitsForCertainWorkers reports whether a job waits that only some workers may build.
func waitsForCertainWorkers(v raftfsm.View) bool {
	return slices.ContainsFunc(v.Buildable(), func(j *starling.Deployment) bool {
		return j.Spec.Deploy.Provenance.NamesSigners() || j.Spec.BuildsDockerfile()
	})
}

// takeMatched assigns up to free jobs, in order, each to its best slot. Counting jobs
// is not enough here: a slot that is eligible for none would cause an endless series of log entries.
func (d *LeaseQueue) takeMatched(v raftfsm.View, free int) (batch []*LeaseWaiter) {
	jobs, able := v.Buildable(), d.dockerfileSlots()
	hasSlot := func(j *starling.Deployment) bool { return len(able) > 0 || !NeedsDockerfileWorker(j) }
	if !slices.ContainsFunc(jobs, hasSlot) {
		return nil
	}
	for _, j := range d.Line.order(v, jobs, d.picked, hasSlot) {
		if len(batch) == min(free, len(d.Waiting), raftfsm.MaxEntryCommands) {
			break
		}
		slots := d.Waiting
		if NeedsDockerfileWorker(j) {
			slots = able
		}
		best := d.bestSlot(v, j, slots)
		if best != nil && best.taken.CompareAndSwap(false, true) { // else its caller has gone
			best.Pick = j.ID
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
		if !d.Busy[a.Worker] && !a.taken.Load() && j.MayBeBuiltBy(a.Worker) && !d.excludes(a, job) {
			eligible = append(eligible, a)
		}
	}
	if len(eligible) == 0 {
		return nil
	}
	failures, warmth := recentFailures(v, j), warmthFor(v, j)
	engine := func(a *LeaseWaiter) int {
		if NeedsDockerfileWorker(j) && d.HasBuildKit(workerOf(a.Worker)) {
			return 0
		}
		return 1
	}
	return slices.MinFunc(eligible, func(a, b *LeaseWaiter) int {
		return cmp.Or(cmp.Compare(failures[workerOf(a.Worker)], failures[workerOf(b.Worker)]), engine(a)-engine(b), cmp.Compare(warmth(b), warmth(a)))
	})
}
