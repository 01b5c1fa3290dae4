package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/routing/route"
)

const proposeWithin = 10 * time.Second // one proposal, queueing included

// Propose commits one command for a person or a peer, and returns its result. It does not forward: after ErrNotLeader,
// the caller must find the leader.
func (r *Replica) Propose(ctx context.Context, actor string, t raftfsm.Type, payload any) (raftfsm.Result, error) {
	lead := r.LeaderTerm()
	if lead == nil {
		return raftfsm.Result{}, fmt.Errorf("%s: %w", t, starling.ErrNotLeader)
	}
	cmd, err := raftfsm.NewCommand(t, lead.Now(), actor, payload)
	if err != nil {
		return raftfsm.Result{}, err
	}
	if err := r.supported(ctx, lead, t); err != nil {
		return raftfsm.Result{}, fmt.Errorf("%s: %w", t, err)
	}
	results, err := r.Commit(ctx, cmd)
	if err != nil {
		return raftfsm.Result{}, fmt.Errorf("%s: %w", t, err)
	}
	// The commit may have been slow, so check again that no other region can have become the home meanwhile.
	if err := lead.State.Election.Supported(r.View(), lead.Now()); err != nil && control.OfHome(t) {
		return raftfsm.Result{}, fmt.Errorf("%s: the outcome is unknown: %w", t, err)
	}
	return results[0], results[0].Err
}

// Commit puts commands in the log and returns one result for each.
func (r *Replica) Commit(ctx context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeWithin)
	defer cancel()
	results, err := r.Trail.Propose(ctx, cmds)
	if err != nil {
		if ctx.Err() != nil && !errors.Is(err, starling.ErrUnavailable) {
			err = fmt.Errorf("%w: no response within %s: %w", starling.ErrUnavailable, proposeWithin, err)
		}
		return nil, err
	}
	if len(results) != len(cmds) {
		return nil, fmt.Errorf("raft returned results for %d of %d commands", len(results), len(cmds))
	}
	for i := range results {
		r.Committed(&cmds[i], &results[i])
	}
	return results, nil
}

// supported waits until a majority of the regions lets this one act as a home. It waits, rather than fails, because a
// new leader has yet to hear from them.
func (r *Replica) supported(ctx context.Context, t *Term, kind raftfsm.Type) error {
	if !control.OfHome(kind) {
		return nil
	}
	for end := t.Now().Add(route.LeaderTimeout); ; {
		err := t.State.Election.Supported(r.View(), t.Now())
		if err == nil || !t.Now().Before(end) || t.Ctx.Err() != nil {
			return err
		}
		if retry.Sleep(ctx, DecideEvery) != nil {
			return err
		}
	}
}
