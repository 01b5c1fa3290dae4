package workers

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// MaxLeaseAsks is how many workers' slots may wait for a job.
const MaxLeaseAsks = 8192

// LeaseWaiter is one worker's slot that waits for a job in a LeaseQueue.
type LeaseWaiter struct {
	Worker   string
	Holding  []string
	Once     bool        // answer without waiting, even if there is no job
	known    bool        // the queue has checked whether this slot lost a job
	behind   int         // leases in flight at that check and still unanswered; their jobs may count twice
	Pick     string      // the deployment to lease; "" means the first in the queue
	Warm     Warmth      // of its worker
	taken    atomic.Bool // by the queue, or by its caller giving up
	Answered chan LeaseAnswer
}

// NewLeaseWaiter returns a job request for a worker slot. holding lists the jobs that the slot already has. With once,
// the request does not wait for a job to appear.
func NewLeaseWaiter(worker string, holding []string, once bool) *LeaseWaiter {
	return &LeaseWaiter{Worker: worker, Holding: holding, Once: once, Answered: make(chan LeaseAnswer, 1)}
}

// Answer returns the result without blocking; ok is false if there is none yet. job is nil if none was leased. again
// means that another slot took the job and the request should be repeated.
func (a *LeaseWaiter) Answer() (job *starling.Deployment, again, ok bool, err error) {
	select {
	case got := <-a.Answered:
		return got.Job, got.Again, true, got.Err
	default:
		return nil, false, false, nil
	}
}

// LeaseAnswer is the result of a request for a job.
type LeaseAnswer struct {
	Job   *starling.Deployment // nil: there was none
	Err   error
	Again bool // another was faster: ask again
}

// Withdraw cancels the request. It returns false if a lease is already in flight, in which case an answer will arrive.
func (a *LeaseWaiter) Withdraw() bool { return a.taken.CompareAndSwap(false, true) }

// LeaseQueue decides which job requests become commands, first come, first served. It proposes no more leases than
// there are jobs, so idle workers cost no log entries, and batches them into one entry. If jobs outnumber workers,
// JobLine picks the jobs. Workers that have built an app before are preferred for it; see warmth.go. It is not safe
// for concurrent use.
type LeaseQueue struct {
	Waiting  []*LeaseWaiter
	Busy     map[string]bool // workers whose lease is under way
	UnderWay int             // leases in flight; the state may still show their jobs as free
	Line     *JobLine
	// Excludes reports whether a slot must not get a job. It may be nil.
	Excludes func(slot string, job Job) bool
	// BuildsDockerfiles reports whether a worker can build Dockerfiles. Nil means that none can.
	BuildsDockerfiles func(worker string) bool
	// HasBuildKit must be set with it.
	HasBuildKit func(worker string) bool

	picked map[string]bool // jobs whose leases are in flight
}

// NewLeaseQueue returns an empty queue.
func NewLeaseQueue() *LeaseQueue {
	return &LeaseQueue{Busy: map[string]bool{}, Line: &JobLine{}, picked: map[string]bool{}}
}

// Follow applies the leader's present rules for choosing jobs and workers. Call it before each Take.
func (d *LeaseQueue) Follow(b *Board, line *JobLine, v raftfsm.View, now time.Time) {
	d.Line, d.Excludes = line, b.Exclusions(v, now)
	d.BuildsDockerfiles, d.HasBuildKit = b.BuildsDockerfiles, b.HasBuildKit
}

func (d *LeaseQueue) excludes(a *LeaseWaiter, job Job) bool {
	return d.Excludes != nil && d.Excludes(a.Worker, job)
}

// Add queues a request. It replaces an earlier request of the same slot, whose caller must have gone.
func (d *LeaseQueue) Add(a *LeaseWaiter) {
	d.Waiting = slices.DeleteFunc(d.Waiting, func(old *LeaseWaiter) bool {
		if old.Worker != a.Worker {
			return old.taken.Load()
		}
		if old.Withdraw() {
			old.Answered <- LeaseAnswer{}
		}
		return true
	})
	if len(d.Waiting) >= MaxLeaseAsks && a.Withdraw() {
		a.Answered <- LeaseAnswer{Err: fmt.Errorf("%d workers are waiting for jobs: %w", MaxLeaseAsks, starling.ErrUnavailable)}
		return
	}
	d.Waiting = append(d.Waiting, a)
}

// Take removes and returns the requests to propose now, in one log entry. The view must not be older than the last
// call of Done.
func (d *LeaseQueue) Take(v raftfsm.View) []*LeaseWaiter {
	if len(d.Waiting) == 0 {
		return nil
	}
	most := len(d.Waiting) + d.UnderWay
	free := v.CountBuildable(most+1) - d.UnderWay
	var picks []string
	if free > len(d.Waiting) {
		for _, j := range d.Line.Order(v, d.picked) {
			picks = append(picks, j.ID)
		}
	}
	var batch []*LeaseWaiter
	if free > 0 && (d.Excludes != nil || waitsForCertainWorkers(v) || d.repeatsFailure(v, picks)) {
		batch, free, picks = d.takeMatched(v, free), 0, nil
	} else {
		batch = d.takeWarm(v, picks, free)
	}
	free -= len(batch)
	picks = slices.DeleteFunc(picks, func(id string) bool { return d.picked[id] })
	left := d.Waiting[:0]
	for _, a := range d.Waiting {
		switch {
		case len(batch) == raftfsm.MaxEntryCommands || d.Busy[a.Worker]:
			left = append(left, a)
		case free > 0 || !a.known && lostJob(v, a.Worker, a.Holding):
			if a.taken.CompareAndSwap(false, true) { // else its caller has gone
				batch = append(batch, a)
				d.Busy[a.Worker] = true
				free--
				if len(picks) > 0 {
					a.Pick, picks = picks[0], picks[1:]
					d.picked[a.Pick] = true
				}
			}
		case a.Once && (d.UnderWay == 0 || a.known && a.behind <= 0):
			if a.Withdraw() {
				a.Answered <- LeaseAnswer{}
			}
		default:
			if !a.known {
				a.known, a.behind = true, d.UnderWay
			}
			left = append(left, a)
		}
	}
	clear(d.Waiting[len(left):])
	d.Waiting = left
	d.UnderWay += len(batch)
	d.Line.recordTurns(v, batch)
	return batch
}

// Done notes that a batch has its answers.
func (d *LeaseQueue) Done(batch []*LeaseWaiter) {
	d.UnderWay -= len(batch)
	for _, a := range d.Waiting {
		a.behind -= len(batch)
	}
	for _, a := range batch {
		delete(d.Busy, a.Worker)
		delete(d.picked, a.Pick)
	}
}

// lostJob reports whether the state assigns a job to a slot that the slot does not list in holding.
func lostJob(v raftfsm.View, worker string, holding []string) bool {
	return slices.ContainsFunc(v.BuiltBy(worker), func(d *starling.Deployment) bool { return !slices.Contains(holding, d.ID) })
}

// LeaseCommands returns one JobLease command per request.
func LeaseCommands(batch []*LeaseWaiter, now time.Time) ([]raftfsm.Command, error) {
	cmds := make([]raftfsm.Command, len(batch))
	for i, a := range batch {
		var err error
		cmds[i], err = raftfsm.NewCommand(raftfsm.TypeJobLease, now, "worker:"+a.Worker, raftfsm.JobLease{Worker: a.Worker, Holding: a.Holding, Deployment: a.Pick, Images: true})
		if err != nil {
			return nil, err
		}
	}
	return cmds, nil
}

// IdleSlots counts the worker slots that wait for a job or are about to get one.
func (d *LeaseQueue) IdleSlots() int64 {
	n := int64(d.UnderWay)
	for _, a := range d.Waiting {
		if !a.taken.Load() && !d.excludes(a, Job{}) {
			n++
		}
	}
	return n
}
