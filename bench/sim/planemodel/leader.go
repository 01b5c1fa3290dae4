package planemodel

import (
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/workers"
)

// Reply answers a request.
type Reply = func(any, error)

// Server is the host of a Leader. Its callbacks may be called at once.
type Server interface {
	View() raftfsm.View
	// Clock returns the term's steady time.
	Clock() time.Time
	// Propose commits the leader's own commands in one entry.
	Propose(cmds []raftfsm.Command, done func([]raftfsm.Result, error))
	// Commit commits a caller's command.
	Commit(actor string, t raftfsm.Type, payload any, answer Reply)
	// Turn calls f when the server is free.
	Turn(f func())
}

// Pace says how often a leader looks at the state.
type Pace struct {
	Rest  time.Duration // between two looks, in which changes gather
	Every time.Duration // without changes, while anything is under way
}

// Leader is one term of a region's leader. It calls the production code as packages server and jobs do.
type Leader struct {
	*control.LeaderState
	Server Server
	Lag    time.Duration // of the clock by which it decides; a defect for tests

	w        *World
	pace     Pace
	ended    bool
	looking  bool // a look is scheduled
	deciding bool // decisions are being committed
	lastLook time.Duration
	queue    *workers.LeaseQueue
	asks     []ask
}

// ask is a worker's open request for a job.
type ask struct {
	waiter *workers.LeaseWaiter
	worker string
	until  time.Duration // zero: no limit
	reply  Reply
}

// NewLeader begins a term. The first look is up to the caller.
func NewLeader(w *World, s Server, state *control.LeaderState, pace Pace) *Leader {
	return &Leader{LeaderState: state, Server: s, w: w, pace: pace, lastLook: w.Now, queue: workers.NewLeaseQueue()}
}

// End ends the term. Those who wait hear nothing, and ask again.
func (l *Leader) End() { l.ended = true }

// After calls f in a turn of the server, unless the term ends first.
func (l *Leader) After(d time.Duration, f func()) {
	l.w.After(d, func() {
		if !l.ended {
			l.Server.Turn(func() {
				if !l.ended {
					f()
				}
			})
		}
	})
}

// Look has the leader decide soon. Call it when the state or a report has changed.
func (l *Leader) Look() {
	if !l.looking {
		l.looking = true
		l.After(l.pace.Rest, l.decide)
	}
}

func (l *Leader) decide() {
	if l.looking = false; l.deciding {
		return // a look follows the commit
	}
	l.lastLook = l.w.Now
	v, now := l.Server.View(), l.Server.Clock().Add(-l.Lag)
	cmds, err := l.Commands(l.Decide(v, now), now, "server:leader")
	if err != nil {
		l.w.Fail("the leader's decisions: %v", err)
		return
	}
	if len(v.Active()) > 0 {
		l.After(l.pace.Every, func() {
			if !l.looking && l.w.Now-l.lastLook >= l.pace.Every {
				l.decide()
			}
		})
	}
	if len(cmds) > 0 {
		l.deciding = true
		l.commit(cmds, now)
	}
}

// commit proposes decisions in as many entries as they need.
func (l *Leader) commit(cmds []raftfsm.Command, now time.Time) {
	n := min(len(cmds), raftfsm.MaxEntryCommands)
	l.Server.Propose(cmds[:n], func(results []raftfsm.Result, err error) {
		for i, r := range results {
			if r.Err != nil {
				l.Refused(cmds[i], now)
			}
		}
		if l.deciding = n < len(cmds) && err == nil && !l.ended; l.deciding {
			l.commit(cmds[n:], now)
		} else {
			l.Look()
		}
	})
}

// lease answers with a worker's next job, or with nil after wait, unless that is zero.
func (l *Leader) lease(worker string, wait time.Duration, answer Reply) {
	a := ask{worker: worker, reply: answer}
	if wait > 0 {
		a.until = l.w.Now + wait
		l.After(wait, l.GrantLeases)
	}
	l.enqueue(a)
	l.GrantLeases()
}

func (l *Leader) enqueue(a ask) {
	l.Workers.Asked(a.worker, l.Server.Clock())
	a.waiter = workers.NewLeaseWaiter(a.worker+"/0", nil, false)
	l.queue.Add(a.waiter)
	l.asks = append(l.asks, a)
}

// GrantLeases hands out jobs as far as there are any. Call it when the state has changed.
func (l *Leader) GrantLeases() {
	v := l.Server.View()
	l.queue.Follow(&l.Workers, &l.Line, v, l.Server.Clock())
	batch := l.queue.Take(v)
	if l.answerAsks(); len(batch) == 0 {
		return
	}
	cmds, err := workers.LeaseCommands(batch, l.Server.Clock())
	if err != nil {
		l.w.Fail("the leader's leases: %v", err)
		return
	}
	l.Server.Propose(cmds, func(results []raftfsm.Result, err error) {
		if !l.ended {
			l.Grant(batch, results, err, l.Server.Clock())
			l.queue.Done(batch)
			l.answerAsks()
			l.GrantLeases()
		}
	})
}

// answerAsks answers the workers whose lease is decided, or who have waited long enough.
func (l *Leader) answerAsks() {
	waiting, now := l.asks, l.Server.Clock()
	l.asks = nil
	for _, a := range waiting {
		switch job, again, ok, err := a.waiter.Answer(); {
		case ok && again:
			l.enqueue(a)
		case ok:
			if job != nil && job.Attempt == 1 && l.Workers.HasOther(l.Server.View(), a.worker, workers.BuildJob(job), now) {
				l.Builds.Offer(job.ID, job.Lease, now)
			}
			a.reply(job, err)
		case a.until > 0 && l.w.Now >= a.until && a.waiter.Withdraw():
			a.reply(nil, nil)
		default:
			l.asks = append(l.asks, a)
		}
	}
}

// Request is what a worker asks of the leader.
type Request func(l *Leader, answer Reply)

// Completion returns the request that ends a build with its artifact.
func Completion(worker, id string, req rpc.CompleteRequest) Request {
	return func(l *Leader, answer Reply) {
		done, inForce, err := l.Complete(l.Server.View(), worker, id, req)
		if err != nil {
			answer(nil, err)
			return
		}
		if inForce {
			l.Workers.Built(worker, id, l.Server.Clock())
		}
		l.Server.Commit("worker:"+worker, raftfsm.TypeJobComplete, done, answer)
	}
}

// Failure returns the request that ends a build whose command has failed.
func Failure(worker string, job *starling.Deployment) Request {
	return func(l *Leader, answer Reply) {
		l.Server.Commit("worker:"+worker, raftfsm.TypeJobFail, raftfsm.JobFail{ID: job.ID, Lease: job.Lease, Reason: "exit status 1"}, answer)
	}
}
