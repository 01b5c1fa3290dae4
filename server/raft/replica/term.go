package replica

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// Term is one term of this server as the region's leader. State holds what the leader knows, and makes its decisions.
type Term struct {
	State      *control.LeaderState
	Ctx        context.Context         // ends with the term
	Now        func() time.Time        // monotonic for the whole term
	FirstIndex uint64                  // applied when the term began
	Looked     broadcast.Signal        // after each round of the decide loop
	Questions  chan []control.Question // canary queries that are due
	Lists      rpc.Lists               // what caches and regions were last sent, for incremental answers

	r      *Replica
	kick   chan struct{} // requests another round of the decide loop
	locals sync.Map      // see Local
}

// Local returns the term's single value of type T, in which a feature keeps what must not outlive the term. create
// makes it on first use; concurrent callers may each call it, but all get the same result.
func Local[T any](t *Term, create func() *T) *T {
	key := (*T)(nil)
	value, ok := t.locals.Load(key)
	if !ok {
		value, _ = t.locals.LoadOrStore(key, create())
	}
	return value.(*T)
}

// NewTerm returns a term that ends with ctx. It starts no loops, and is not current before SetTerm.
func NewTerm(ctx context.Context, r *Replica) *Term {
	clock := steady(r.Now, r.View().Clock())
	since := clock()
	t := &Term{
		State: control.NewLeaderState(control.LeaderConfig{
			Region: r.Region, Regions: r.Regions, Replicas: r.Replicas, CellMax: r.CellMax, CellQuiet: r.CellQuiet, TakeoverAfter: r.TakeoverAfter,
			Term: fmt.Sprintf("%s/%d", r.Name, since.UnixNano()), Settled: since.Add(r.Unsettled()), UpgradedFromLevel4: r.UpgradedFromLevel4,
			GossipKeyID: r.GossipKeyID, NoMachines: !hasMachines(r.View()),
		}, since),
		r: r, Ctx: ctx, FirstIndex: r.View().Index(),
		kick: make(chan struct{}, 1),

		Questions: make(chan []control.Question),
	}
	t.Now = func() time.Time {
		now := clock()
		t.State.Ran(now)
		return now
	}
	t.SetMembers()
	return t
}

// leading returns the leader's state, or nil, and a channel that is closed when that changes.
func (r *Replica) leading() (*control.LeaderState, <-chan struct{}) {
	changed := r.termChanged.Next()
	if t := r.LeaderTerm(); t != nil {
		return t.State, changed
	}
	return nil, changed
}

// LeaderTerm returns this server's term as the leader, nil if it does not lead.
func (r *Replica) LeaderTerm() *Term {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.term
}

// SetTerm makes t the current term; nil: this server does not lead.
func (r *Replica) SetTerm(t *Term) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = t
	if t != nil {
		t.State.SetRegions(r.ConfiguredRegions())
	}
	r.termChanged.Notify()
}

// StateTime returns the time that a command would carry if it were proposed now. It may differ from the wall clock,
// because a leader's clock ignores jumps.
func (r *Replica) StateTime() time.Time {
	if t := r.LeaderTerm(); t != nil {
		return t.Now()
	}
	return r.Now()
}

// Unsettled returns how much longer the membership may be incomplete after this server's start.
func (r *Replica) Unsettled() time.Duration {
	return max(0, r.Settle-max(0, r.Now().Sub(*r.started.Load())))
}

// AwaitReports returns once a new leader has heard from its cells and the other regions, or has waited long enough for them.
// It returns at once on a follower.
func (r *Replica) AwaitReports(ctx context.Context) {
	t := r.LeaderTerm()
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.CellSilentAfter-t.Now().Sub(t.State.Since))
	defer cancel()
	for t.Ctx.Err() == nil && !t.State.Informed(r.OtherRegions(r.View()), t.Now()) && retry.Sleep(ctx, 20*time.Millisecond) == nil {
	}
}

// Within returns a context that also ends with the term.
func (t *Term) Within(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(t.Ctx, cancel)
	return ctx, func() { stop(); cancel() }
}
func (t *Term) repeat(ctx context.Context, warning string, do func(context.Context, *Term) error) error {
	for failures := 0; ; {
		if err := retry.Sleep(ctx, min(repeatEvery*time.Duration(1+failures), repeatRetryMax)); err != nil {
			return err
		}
		err := do(ctx, t)
		if failures++; err == nil {
			failures = 0
		}
		if failures%10 == 3 && ctx.Err() == nil {
			t.r.Logger.Warn(warning, "err", err)
		}
	}
}

// Intervals of Repeated.
const (
	repeatEvery    = time.Second
	repeatRetryMax = 30 * time.Second
)

// Actor names this server in the commands that it proposes.
func (t *Term) Actor() string { return "server:" + t.r.Name }

// Poke requests another round of the decide loop, without waiting for it.
func (t *Term) Poke() {
	select {
	case t.kick <- struct{}{}:
	default:
	}
}

// Loop is work that a leader does until ctx ends.
type Loop func(ctx context.Context, t *Term) error

// RunAll runs loops concurrently until all have returned. The first error stops the others.
func (t *Term) RunAll(ctx context.Context, loops ...Loop) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, loop := range loops {
		g.Go(func() error { return loop(ctx, t) })
	}
	return g.Wait()
}

// Repeated returns a loop that calls do every second, and less often while it fails. It logs warning if the failure lasts.
func Repeated(warning string, do func(context.Context, *Term) error) Loop {
	return func(ctx context.Context, t *Term) error { return t.repeat(ctx, warning, do) }
}

func hasMachines(v raftfsm.View) bool {
	for range v.Machines("") {
		return true
	}
	return false
}
