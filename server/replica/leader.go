package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/broadcast"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/sinks"
)

const (
	decideEvery   = 100 * time.Millisecond // at least this often
	decideRestMin = 2 * time.Millisecond
)

// term is one term of this server as the region's leader. What it knows and decides is in the
// LeaderState; the term has the clock, the loops and the connections.
type term struct {
	state *control.LeaderState
	s     *Server
	ctx   context.Context  // ends with the term; long polls end with it
	now   func() time.Time // steady for the whole term

	asks  chan *control.LeaseWaiter // of workers that want a job
	kick  chan struct{}             // asks the decide loop for another look
	named namedOnce                 // sources that the log has called distrusted

	looked broadcast.Signal // after each look of the decide loop

	questions chan []control.Question // from the decide loop to judge

	sinks *sinks.Term
	appIO *appio.Term

	unsandboxed unsandboxed
	warnings    toldWarnings
	looks       lookBoard
	subjects    subjectBook
	lists       rpc.Lists
}

func newTerm(ctx context.Context, s *Server) *term {
	clock := steady(s.cfg.Now, s.cfg.FSM.View().Clock())
	since := clock()
	t := &term{
		state: control.NewLeaderState(control.LeaderConfig{
			Region: s.cfg.Region, Regions: s.cfg.Regions, Replicas: s.cfg.Replicas, CellMax: s.cfg.CellMax, CellQuiet: s.cfg.CellQuiet, TakeoverAfter: s.cfg.TakeoverAfter,
			Term: fmt.Sprintf("%s/%d", s.cfg.Name, since.UnixNano()), Settled: since.Add(s.unsettled()), UpgradedFromLevel4: s.cfg.UpgradedFromLevel4,
			GossipKeyID: s.cfg.GossipKeyID,
		}, since),
		s: s, ctx: ctx,
		asks: make(chan *control.LeaseWaiter, maxGrantEntries*raftfsm.MaxEntryCommands),
		kick: make(chan struct{}, 1),

		questions: make(chan []control.Question),
	}
	t.now = func() time.Time {
		now := clock()
		t.state.Ran(now)
		return now
	}
	t.sinks, t.appIO = s.Sinks.NewTerm(t.actor(), t.now), s.AppIO.NewTerm(t.state, t.now)
	t.setMembers()
	return t
}

// lead runs a term whenever this server is the leader.
func (s *Server) lead(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := s.cfg.Raft.Leadership()
		if s.cfg.Raft.IsLeader() {
			if err := s.runTerm(ctx, changed); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("term ended", "region", s.cfg.Region, "err", err)
				if err := retry.Sleep(ctx, retryMin); err != nil {
					return err
				}
			}
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// runTerm leads the region from the barrier, after which this server has applied all earlier entries, to the loss of the
// lead.
func (s *Server) runTerm(ctx context.Context, changed <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	bctx, done := context.WithTimeout(ctx, barrierWithin)
	err := s.cfg.Raft.Barrier(bctx)
	done()
	if err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	t, first := newTerm(ctx, s), s.cfg.FSM.View().Index()
	s.setTerm(t)
	defer s.setTerm(nil)
	s.cfg.Logger.Info("leading", "region", s.cfg.Region, "name", s.cfg.Name)
	defer s.cfg.Logger.Info("no longer leading", "region", s.cfg.Region, "name", s.cfg.Name)

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.pulse(ctx) })
	g.Go(func() error { return t.decideLoop(ctx) })
	g.Go(func() error { return t.grantLoop(ctx) })
	g.Go(func() error { return t.judge(ctx) })
	g.Go(func() error { return t.watchMembers(ctx) })
	g.Go(func() error { return t.federate(ctx) })
	g.Go(func() error { return t.succeed(ctx) })
	g.Go(func() error { return t.callSilentCells(ctx) })
	g.Go(func() error { return t.keepHistory(ctx) })
	g.Go(func() error { return t.chore(ctx, "cannot delete data that exceeds a quota; retrying", t.keepQuotas) })
	g.Go(func() error {
		sweep := func(ctx context.Context) error { return s.Artifacts.Sweep(ctx, t.actor(), t.now) }
		return t.chore(ctx, "the caches still hold deleted data; retrying", sweep)
	})
	g.Go(func() error { return t.chore(ctx, "cannot move an app to this region yet; retrying", t.welcome) })
	g.Go(func() error { return t.chore(ctx, "cannot remove ephemeral machines; retrying", t.removeExpired) })
	g.Go(func() error { return t.keepLogs(ctx) })
	g.Go(func() error { return t.sinks.Run(ctx) })
	g.Go(func() error { return t.trace(ctx, first) })
	g.Go(func() error {
		defer cancel()
		for {
			select {
			case <-changed:
			case <-ctx.Done():
				return ctx.Err()
			}
			changed = s.cfg.Raft.Leadership()
			if !s.cfg.Raft.IsLeader() {
				return nil
			}
		}
	})
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// poke asks the decide loop for another look, without waiting.
func (t *term) poke() {
	select {
	case t.kick <- struct{}{}:
	default:
	}
}

// watchMembers keeps the boards' view of the membership.
func (t *term) watchMembers(ctx context.Context) error {
	for {
		changed := t.s.cfg.Members.Changed()
		t.setMembers()
		t.poke()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := retry.Sleep(ctx, decideEvery); err != nil { // a burst of joins is one change
			return err
		}
	}
}

func (t *term) setMembers() { t.state.SetMembers(t.s.cfg.Members.Members()) }

// decideLoop looks at the state at every change and at least every decideEvery, and
// proposes what is to be done. It rests after each look for four times as long as that
// took, so that it uses a fifth of a core at most however fast the log grows.
func (t *term) decideLoop(ctx context.Context) error {
	ticker := time.NewTicker(decideEvery)
	defer ticker.Stop()
	for {
		begin := t.now()
		v := t.s.cfg.FSM.View()
		decisions := t.state.Decide(v, begin)
		cost := t.now().Sub(begin)
		t.looked.Notify()
		t.offerQuestions()
		if err := t.proposeAll(ctx, decisions); err != nil && ctx.Err() == nil {
			t.s.cfg.Logger.Warn("cannot commit decisions", "err", err)
			if err := retry.Sleep(ctx, decideEvery); err != nil {
				return err
			}
		}
		select {
		case <-t.s.cfg.FSM.Changed(v.Index()):
		case <-t.kick:
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := retry.Sleep(ctx, min(max(4*cost, decideRestMin), decideEvery)); err != nil {
			return err
		}
	}
}

// proposeAll commits decisions, but for those refused a moment ago.
func (t *term) proposeAll(ctx context.Context, decisions []control.Decision) error {
	now := t.now()
	cmds, err := t.state.Commands(decisions, now, t.actor())
	if err != nil {
		return err
	}
	for part := range slices.Chunk(cmds, raftfsm.MaxEntryCommands) {
		results, err := t.s.commit(ctx, part...)
		if err != nil {
			return err
		}
		for i := range results {
			if results[i].Err != nil {
				t.state.Refused(part[i], now)
				t.s.cfg.Logger.Debug("decision refused", "type", part[i].Type, "err", results[i].Err)
			}
		}
	}
	return nil
}

// actor names this server in the records of what it decided.
func (t *term) actor() string { return "server:" + t.s.cfg.Name }

// A term's clock is read at least every pulseEvery. Where nobody read it for stalledAfter,
// the leader's process did not run.
const (
	pulseEvery = 250 * time.Millisecond
)

// pulse reads the clock regularly, so that a stall shows.
func (t *term) pulse(ctx context.Context) error {
	t.state.Stalls.Watch(t.now())
	for {
		if err := retry.Sleep(ctx, pulseEvery); err != nil {
			return err
		}
		t.now()
	}
}
