package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

const (
	DecideEvery   = 100 * time.Millisecond // at least this often
	DecideRestMin = 2 * time.Millisecond
)

// Run runs a term whenever this server is the leader. Each of loops runs for the length of every term, and its error ends the term.
func (r *Replica) Run(ctx context.Context, loops ...Loop) error {
	r.MarkStarted()
	for ctx.Err() == nil {
		changed := r.Raft.Leadership()
		if r.Raft.IsLeader() {
			if err := r.runTerm(ctx, changed, loops); err != nil && ctx.Err() == nil {
				r.Logger.Warn("term ended", "region", r.Region, "err", err)
				if err := retry.Sleep(ctx, RetryMin); err != nil {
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
func (r *Replica) runTerm(ctx context.Context, changed <-chan struct{}, loops []Loop) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	bctx, done := context.WithTimeout(ctx, barrierWithin)
	err := r.Raft.Barrier(bctx)
	done()
	if err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	t := NewTerm(ctx, r)
	r.SetTerm(t)
	defer r.SetTerm(nil)
	r.Logger.Info("leading", "region", r.Region, "name", r.Name)
	defer r.Logger.Info("no longer leading", "region", r.Region, "name", r.Name)

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.pulse(ctx) })
	g.Go(func() error { return t.decideLoop(ctx) })
	g.Go(func() error { return t.watchMembers(ctx) })
	g.Go(func() error { return t.keepHistory(ctx) })
	g.Go(func() error { return t.RunAll(ctx, loops...) })
	g.Go(func() error {
		defer cancel()
		for {
			select {
			case <-changed:
			case <-ctx.Done():
				return ctx.Err()
			}
			changed = r.Raft.Leadership()
			if !r.Raft.IsLeader() {
				return nil
			}
		}
	})
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// watchMembers keeps the boards' view of the membership.
func (t *Term) watchMembers(ctx context.Context) error {
	for {
		changed := t.r.Members.Changed()
		t.SetMembers()
		t.Poke()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := retry.Sleep(ctx, DecideEvery); err != nil { // a burst of joins is one change
			return err
		}
	}
}

func (t *Term) SetMembers() { t.State.SetMembers(t.r.Members.Members()) }

// decideLoop looks at the state at every change and at least every DecideEvery, and
// proposes what is to be done. It rests after each look for four times as long as that
// took, so that it uses a fifth of a core at most however fast the log grows.
func (t *Term) decideLoop(ctx context.Context) error {
	ticker := time.NewTicker(DecideEvery)
	defer ticker.Stop()
	for {
		begin := t.Now()
		v := t.r.View()
		decisions := t.State.Decide(v, begin)
		cost := t.Now().Sub(begin)
		t.Looked.Notify()
		t.offerQuestions()
		if err := t.ProposeAll(ctx, decisions); err != nil && ctx.Err() == nil {
			t.r.Logger.Warn("cannot commit decisions", "err", err)
			if err := retry.Sleep(ctx, DecideEvery); err != nil {
				return err
			}
		}
		select {
		case <-t.r.FSM.Changed(v.Index()):
		case <-t.kick:
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := retry.Sleep(ctx, min(max(4*cost, DecideRestMin), DecideEvery)); err != nil {
			return err
		}
	}
}

// ProposeAll commits decisions, but for those refused a moment ago.
func (t *Term) ProposeAll(ctx context.Context, decisions []control.Decision) error {
	now := t.Now()
	cmds, err := t.State.Commands(decisions, now, t.Actor())
	if err != nil {
		return err
	}
	for part := range slices.Chunk(cmds, raftfsm.MaxEntryCommands) {
		results, err := t.r.Commit(ctx, part...)
		if err != nil {
			return err
		}
		for i := range results {
			if results[i].Err != nil {
				t.State.Refused(part[i], now)
				t.r.Logger.Debug("decision refused", "type", part[i].Type, "err", results[i].Err)
			}
		}
	}
	return nil
}

// A term's clock is read at least every pulseEvery. Where nobody read it for stalledAfter,
// the leader's process did not run.
const (
	pulseEvery = 250 * time.Millisecond
)

// pulse reads the clock regularly, so that a stall shows.
func (t *Term) pulse(ctx context.Context) error {
	t.State.Stalls.Watch(t.Now())
	for {
		if err := retry.Sleep(ctx, pulseEvery); err != nil {
			return err
		}
		t.Now()
	}
}

// offerQuestions passes on what the decide loop wants asked, without waiting: what is not taken comes again.
func (t *Term) offerQuestions() {
	if due := t.State.Questions(); len(due) > 0 {
		select {
		case t.Questions <- due:
		default:
		}
	}
}
