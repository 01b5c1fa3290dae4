package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// failedBuildHistory is how many of an app's deployments are searched for failed builds.
const failedBuildHistory = 16

// workersOf returns the test of build.workers, or nil if the app has none. An invalid selector matches no worker.
func workersOf(app *starling.App) func(*starling.Node) bool {
	if !app.SelectsWorkers() {
		return nil
	}
	selector, err := app.WorkerSelector()
	return func(n *starling.Node) bool { return err == nil && n != nil && selector.Matches(n) }
}

func (j WorkerJob) matches(n *starling.Node) bool { return j.selects == nil || j.selects(n) }

// restrictsWorkers reports whether a worker is out of service, or a queued build suits only some workers.
func restrictsWorkers(v raftfsm.View) bool {
	selects := func(d *starling.Deployment) bool { return d.Spec.SelectsWorkers() || needsDockerfileWorker(d) }
	return v.Level() >= raftfsm.LevelWorkers && (len(v.DrainingWorkers()) > 0 || slices.ContainsFunc(v.Buildable(), selects))
}

// suits reports whether a job selects a worker, and the worker has the tools for it. It needs b.mu.
func (b *WorkerBoard) suits(worker string, job WorkerJob) bool {
	return job.matches(b.members[worker]) && (!needsDockerfileWorker(job.Build) || b.dockerfileProblem(worker) == "")
}

// permits reports whether a worker is in service, and suits the job. It needs b.mu.
func (b *WorkerBoard) permits(v raftfsm.View, worker string, job WorkerJob) bool {
	if !b.suits(worker, job) {
		return false
	}
	_, draining := v.DrainingWorker(worker)
	return !draining
}

// MayQuery reports whether a worker may read an app's repository or registry. A broken worker would answer first, with
// its own error, so it may only if there is no other.
func (b *WorkerBoard) MayQuery(v raftfsm.View, worker string, app *starling.App, now time.Time) bool {
	job := QueryJob(app)
	excluded := b.Excludes(v, worker, job, now)
	b.mu.Lock()
	defer b.mu.Unlock()
	return !excluded || b.permits(v, worker, job) && !b.hasOther(v, worker, job, now)
}

// NonePermitted says how cordons, build.workers or missing tools keep every live worker from a job, or returns "". b may be nil.
func (b *WorkerBoard) NonePermitted(v raftfsm.View, job WorkerJob) string {
	if b == nil || job.selects == nil && !needsDockerfileWorker(job.Build) && v.Level() < raftfsm.LevelWorkers {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if needsDockerfileWorker(job.Build) {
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
		return fmt.Sprintf("every worker that could run it is cordoned or draining (%s): run `starling node undrain NAME`", Named(draining, ""))
	case job.selects != nil:
		return "no live worker matches the app's build.workers: set worker.tags on one, or change the app and deploy again"
	}
	return ""
}

// noBuilder is NonePermitted for the deployment's build, if that is queued.
func (c *Deciding) noBuilder() string {
	if !needsWorker(c.Dep) {
		return ""
	}
	return c.Obs.workers.NonePermitted(c.View, BuildJob(c.Dep))
}

// noHookWorker is NonePermitted for a hook. Only the workers of this region are known.
func (c *Deciding) noHookWorker(h *starling.HookRun) string {
	if h.Region != c.Dep.Home {
		return ""
	}
	return c.Obs.workers.NonePermitted(c.View, WorkerJob{})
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
