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
		err := s.answerFailure(ctx, t, due)
		if errors.Is(err, raftnode.ErrServerTooOld) {
			err = s.giveUpDuringUpgrade(ctx, t, due)
		}
		if err != nil && !errors.Is(err, starling.ErrFenced) {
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
		kind, payload, ok := v.AnswerFailure(due, t.Now(), func(rel *starling.Release) error {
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
			_, err := s.replica.Propose(ctx, t.Actor(), kind, payload)
			return err
		}
		err := s.submitRevert(ctx, t, v, sub)
		refusal := errors.Is(err, starling.ErrConflict) || errors.Is(err, starling.ErrNotFound) || starling.IsInvalid(err)
		if !refusal || errors.Is(err, raftnode.ErrServerTooOld) {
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
		}
	}
	return err
}

// giveUpDuringUpgrade tells people of a failing release that a server of the previous level keeps from being rolled back.
func (s *Service) giveUpDuringUpgrade(ctx context.Context, t *replica.Term, due raftfsm.Revert) error {
	v := s.replica.View()
	d, ok := v.Deployment(due.Deployment)
	if !ok {
		return nil
	}
	g, ok := v.Goal(d.App)
	if !ok {
		return nil
	}
	reason := "No further rollback is tried while a server runs the previous version of Starling. The failure: " + due.Reason
	_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeUnhealthy, raftfsm.Unhealthy{App: d.App, Generation: g.Generation, Reason: reason, GiveUp: true})
	return err
}
