package deploy

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// RevertWatched rolls back the releases that the leader has found failing. If no release is left to restore, an event says why.
func (s *Service) RevertWatched(ctx context.Context, t *replica.Term) (failed error) {
	for _, due := range t.State.DueReverts() {
		if err := s.answerFailure(ctx, t, due); err != nil && !errors.Is(err, starling.ErrFenced) {
			failed = errors.Join(failed, fmt.Errorf("revert deployment %s: %w", due.Deployment, err))
		}
	}
	return failed
}

func (s *Service) answerFailure(ctx context.Context, t *replica.Term, due raftfsm.Revert) error {
	refused := map[starling.Generation]error{}
	for range raftfsm.MaxReleasesPerApp + 1 {
		v := s.replica.View()
		var chosen starling.Generation
		_, payload, ok := v.AnswerFailure(due, t.Now(), func(rel *starling.Release) error {
			if chosen = rel.Generation; refused[chosen] != nil {
				return refused[chosen]
			}
			return s.checkRestorable(ctx, v, rel)
		})
		if !ok {
			break
		}
		sub, rollsBack := payload.(raftfsm.Submit)
		if !rollsBack {
			giveUp, _ := payload.(raftfsm.Revert)
			return s.giveUp(ctx, t, v, giveUp)
		}
		err := s.submitRevert(ctx, t, v, sub)
		if !errors.Is(err, starling.ErrConflict) && !errors.Is(err, starling.ErrNotFound) && !starling.IsInvalid(err) {
			return err
		}
		refused[chosen] = err
	}
	return nil
}

// checkRestorable refuses a release whose files are lost. Nobody would have approved the result of another build.
func (s *Service) checkRestorable(ctx context.Context, v raftfsm.View, rel *starling.Release) error {
	if err := s.checkRollback(v, &raftfsm.Submit{App: rel.App, Rollback: true, RollbackTo: rel.Generation.Sequence}); err != nil {
		return err
	}
	newest, _ := v.Release(rel.App)
	if s.cfg.Copies.Check(ctx, s.copyRegions(v, &starling.App{Name: rel.App, Home: rel.Home, Deploy: newest.Deploy}), rel.Artifact).Gone() {
		return errGone(fmt.Sprint("release ", rel.Generation.Number()))
	}
	return nil
}

// submitRevert goes back one release at most while the region has a server of the previous level.
func (s *Service) submitRevert(ctx context.Context, t *replica.Term, v raftfsm.View, sub raftfsm.Submit) error {
	_, _, err := s.Enqueue(ctx, t.Actor(), sub)
	if errors.Is(err, raftnode.ErrServerTooOld) {
		if older, same := v.RevertAtLevel9(sub, t.Now()); same {
			_, _, err = s.Enqueue(ctx, t.Actor(), older)
		} else {
			err = fmt.Errorf("%w: it is not possible while a server runs the previous version of Starling", starling.ErrConflict)
		}
	}
	return err
}

// giveUp ends a watch without a rollback, in a form that every server of the region can apply.
func (s *Service) giveUp(ctx context.Context, t *replica.Term, v raftfsm.View, p raftfsm.Revert) error {
	_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeWatchFail, p)
	if errors.Is(err, raftnode.ErrServerTooOld) {
		d, _ := v.Deployment(p.Deployment) // AnswerFailure has found both in v
		g, _ := v.Goal(d.App)
		_, err = s.replica.Propose(ctx, t.Actor(), raftfsm.TypeUnhealthy, raftfsm.Unhealthy{App: d.App, Generation: g.Generation, Reason: p.Reason, GiveUp: true})
	}
	return err
}
