package deploy

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raftnode"
	"github.com/starlingdeploy/starling/server/replica"
)

// RevertWatched rolls back the watched deployments that the leader has found failing. If a rollback is refused, the watch
// ends with an event that says why.
func (s *Service) RevertWatched(ctx context.Context, t *replica.Term) (failed error) {
	for _, revert := range t.State.DueReverts() {
		v := s.replica.View()
		d, ok := v.Deployment(revert.Deployment)
		if !ok || !v.MayRevert(d, t.Now()) {
			continue
		}
		revert.AfterSubmission = v.SubmittedAfter(d)
		err := s.submitRevert(ctx, t.Actor(), v, d, revert)
		if errors.Is(err, starling.ErrConflict) || errors.Is(err, starling.ErrNotFound) || starling.IsInvalid(err) {
			revert.Reason += ". The automatic rollback was refused: " + strings.TrimPrefix(err.Error(), starling.ErrConflict.Error()+": ")
			_, err = s.replica.Propose(ctx, t.Actor(), raftfsm.TypeWatchFail, revert)
		}
		if err != nil && !errors.Is(err, starling.ErrFenced) && !errors.Is(err, raftnode.ErrServerTooOld) { // raftnode logs the latter once
			failed = errors.Join(failed, fmt.Errorf("revert deployment %s: %w", d.ID, err))
		}
	}
	return failed
}

// submitRevert never builds lost files again, because nobody would have approved the result.
func (s *Service) submitRevert(ctx context.Context, actor string, v raftfsm.View, d *starling.Deployment, revert raftfsm.Revert) error {
	previous, err := v.ReplacedRelease(d)
	if err != nil {
		return err
	}
	sub := raftfsm.Submit{App: d.App, Rollback: true, RollbackTo: previous.Generation.Sequence, Stepwise: true, Preempt: true, Revert: &revert}
	if err := s.checkRollback(v, &sub); err != nil {
		return err
	}
	if s.cfg.Copies.Check(ctx, s.copyRegions(v, &d.Spec), previous.Artifact).Gone() {
		return errGone(fmt.Sprint("release ", previous.Generation.Number()))
	}
	_, _, err = s.Enqueue(ctx, actor, sub)
	return err
}
