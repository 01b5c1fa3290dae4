package workers

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/internal/stalls"
)

const (
	// workerSilentAfter is longer than a worker's long poll and several of its disk reports.
	workerSilentAfter = 25 * time.Second
	// A worker is paused when another one finishes a build that it has failed. The pause doubles each time, until the
	// worker finishes a build itself. Envoy's outlier detection is the model.
	minWorkerPause = 5 * time.Second
	maxWorkerPause = 5 * time.Minute
)

// Board tracks which workers work, and which of them have failed each job. A job is named by its deployment's ID,
// or by HookKey. The zero value is ready for concurrent use.
type Board struct {
	mu      sync.Mutex
	members map[string]*starling.Node // that are workers
	workers map[string]*workerHealth  // MaxLeaseAsks at most
	// failures maps unfinished jobs to the workers that lost or failed them, with true if the self-test found no cause.
	failures map[string]map[string]bool
}

type workerHealth struct {
	heard    time.Time
	reports  bool // it sends disk reports, so its silence is a fault
	lostJob  bool // and has not been heard since
	selfTest rpc.WorkerFault

	dockerfiles *rpc.DockerfileSupport // nil until it has reported

	pause       time.Duration
	pausedUntil time.Time
	pausedFor   string
}

func (h *workerHealth) fault(now time.Time) rpc.WorkerFault {
	switch {
	case h.lostJob:
		return rpc.WorkerFault{Fault: starling.FaultUnresponsive, Detail: "no heartbeat for its build"}
	case h.reports && now.Sub(h.heard) > workerSilentAfter:
		return rpc.WorkerFault{Fault: starling.FaultNoServers, Detail: "no recent report"}
	case h.selfTest.Fault == "" && now.Before(h.pausedUntil):
		return rpc.WorkerFault{Fault: starling.FaultCannotBuild, Detail: h.pausedFor}
	}
	return h.selfTest
}

// workerOf returns the worker that a slot belongs to.
func workerOf(slot string) string {
	name, _, _ := strings.Cut(slot, "/")
	return name
}

// SetMembers takes the region's membership, and forgets the workers that have left it.
func (b *Board) SetMembers(all []starling.Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.members = map[string]*starling.Node{}
	for _, n := range all {
		if n.Has(starling.RoleWorker) {
			b.members[n.Name] = &n
		}
	}
	maps.DeleteFunc(b.workers, func(name string, _ *workerHealth) bool { return b.members[name] == nil })
}

// alive needs b.mu.
func (b *Board) alive(name string) bool { return b.members[name] != nil && b.members[name].Alive }

// hear records a message from a worker, and calls update with the lock held.
func (b *Board) hear(worker string, now time.Time, update func(*workerHealth)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.workers == nil {
		b.workers = map[string]*workerHealth{}
	}
	if b.workers[worker] == nil && len(b.workers) < MaxLeaseAsks {
		b.workers[worker] = &workerHealth{}
	}
	if h := b.workers[worker]; h != nil {
		h.heard, h.lostJob = now, false
		update(h)
	}
}

// Heard records a heartbeat of a worker.
func (b *Board) Heard(worker string, now time.Time) {
	b.hear(worker, now, func(*workerHealth) {})
}

// Asked records a request for a build, which a worker sends only if it passes its self-test.
func (b *Board) Asked(worker string, now time.Time) {
	b.hear(worker, now, func(h *workerHealth) { h.selfTest = rpc.WorkerFault{} })
}

// AskedForHook is like Asked, for a hook.
func (b *Board) AskedForHook(worker string, now time.Time) {
	b.hear(worker, now, func(h *workerHealth) {
		if !h.selfTest.BuildsOnly {
			h.selfTest = rpc.WorkerFault{}
		}
	})
}

// Tested records the result of a worker's self-test.
func (b *Board) Tested(worker string, result rpc.WorkerFault, now time.Time) {
	if result.Fault != "" && !result.Fault.Known() {
		result.Fault = starling.FaultCannotBuild
	}
	result.Detail = starling.Clip(result.Detail, bounds.MaxToldReasonBytes)
	b.hear(worker, now, func(h *workerHealth) { h.selfTest, h.reports = result, true })
}

// Failed records a failure that the worker may have caused, and reports whether another attempt could succeed. A job
// can wait for a broken worker's repair. If the self-test has passed, only a different worker can help.
func (b *Board) Failed(v raftfsm.View, worker string, job Job, selfTest rpc.WorkerFault, now time.Time) (retry bool) {
	b.Tested(worker, selfTest, now)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recordFailure(worker, job.Key, selfTest.Fault == "")
	return selfTest.Fault != "" || b.hasOther(v, worker, job, now)
}

// LostBuild records that a build is taken from a silent worker.
func (b *Board) LostBuild(d *starling.Deployment) {
	worker := workerOf(d.Worker)
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.workers[worker]; h != nil {
		h.lostJob = true
		b.recordFailure(worker, d.ID, false)
	}
}

func (b *Board) recordFailure(worker, job string, unexplained bool) {
	if b.failures == nil {
		b.failures = map[string]map[string]bool{}
	}
	if b.failures[job] == nil {
		b.failures[job] = map[string]bool{}
	}
	b.failures[job][worker] = unexplained
}

// Built records a successful build. It shows that the earlier failures of that build were due to their workers.
func (b *Board) Built(worker, id string, now time.Time) {
	b.hear(worker, now, func(own *workerHealth) {
		for name, unexplained := range b.failures[id] {
			if h := b.workers[name]; h != nil && unexplained && !now.Before(h.pausedUntil) {
				h.pause = min(max(2*h.pause, minWorkerPause), maxWorkerPause)
				h.pausedUntil, h.pausedFor = now.Add(h.pause), "it failed a build that succeeded on "+worker
			}
		}
		delete(b.failures, id)
		own.pause, own.pausedUntil = 0, time.Time{}
	})
}

// Job identifies a build or hook. The zero value stands for any new job.
type Job struct {
	Key   string
	Build *starling.Deployment // nil for a hook

	selects func(*starling.Node) bool // nil: any worker
}

// BuildJob returns the job that builds d.
func BuildJob(d *starling.Deployment) Job {
	return Job{Key: d.ID, Build: d, selects: workersOf(&d.Spec)}
}

// QueryJob returns a job that reads an app's repository or registry.
func QueryJob(app *starling.App) Job { return Job{selects: workersOf(app)} }

// HasOther reports whether a different worker works, may run the job, and has not failed it.
func (b *Board) HasOther(v raftfsm.View, worker string, job Job, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hasOther(v, worker, job, now)
}

func (b *Board) hasOther(v raftfsm.View, worker string, job Job, now time.Time) bool {
	for name, h := range b.workers {
		_, failed := b.failures[job.Key][name]
		works := b.alive(name) && now.Sub(h.heard) <= workerSilentAfter && h.fault(now).Fault == ""
		eligible := b.permits(v, name, job) && (job.Build == nil || job.Build.MayBeBuiltBy(name+"/0"))
		if name != worker && !failed && works && eligible {
			return true
		}
	}
	return false
}

// Excludes reports whether a worker must not get a job. A pause or an earlier failure of the job excludes it only while
// another worker can take its place.
func (b *Board) Excludes(v raftfsm.View, worker string, job Job, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.permits(v, worker, job) {
		return true
	}
	h := b.workers[worker]
	if h == nil {
		return false
	}
	if unaffected := h.selfTest.BuildsOnly && job.Build == nil; h.lostJob || h.selfTest.Fault != "" && !unaffected {
		return true
	}
	_, failed := b.failures[job.Key][worker]
	return (failed || h.fault(now).Fault != "") && b.hasOther(v, worker, job, now)
}

// Exclusions returns the value for LeaseQueue.Excludes, which is nil while no worker is excluded from anything.
func (b *Board) Exclusions(v raftfsm.View, now time.Time) func(slot string, job Job) bool {
	some := restrictsWorkers(v)
	b.mu.Lock()
	defer b.mu.Unlock()
	some = some || len(b.failures) > 0
	for _, h := range b.workers {
		some = some || h.fault(now).Fault != ""
	}
	if !some {
		return nil
	}
	return func(slot string, job Job) bool { return b.Excludes(v, workerOf(slot), job, now) }
}

// FailedOn lists the workers that have lost or failed a job.
func (b *Board) FailedOn(job string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.failures[job]))
}

// ForgetEnded drops the failures of jobs whose deployments have ended.
func (b *Board) ForgetEnded(v raftfsm.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for job := range b.failures {
		id, _, _ := strings.Cut(job, "/")
		if d, ok := v.Deployment(id); !ok || d.Phase.Terminal() {
			delete(b.failures, job)
		}
	}
}

// Stalled keeps a stall of the leader, which ends now, from counting as the workers' silence.
func (b *Board) Stalled(now time.Time, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range b.workers {
		h.heard = stalls.Shift(h.heard, now, took)
	}
}

// Broken lists the live workers that have a fault, by name.
func (b *Board) Broken(region string, now time.Time) (all []starling.BrokenNode) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, h := range b.workers {
		if f := h.fault(now); f.Fault != "" && b.alive(name) {
			all = append(all, starling.BrokenNode{Node: name, Region: region, Role: starling.RoleWorker, Fault: f.Fault, Detail: f.Detail})
		}
	}
	slices.SortFunc(all, func(a, b starling.BrokenNode) int { return strings.Compare(a.Node, b.Node) })
	return all
}

// IsLeasedTo reports whether d was leased to a slot of a worker.
func IsLeasedTo(d *starling.Deployment, worker string) bool {
	return strings.HasPrefix(d.Worker, worker+"/")
}
