package deploy

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (s *Service) Act(ctx context.Context, actor, id string, a starling.Action, o starling.ActionOptions) (*starling.Deployment, error) {
	if len(o.Reason) > starling.MaxReasonBytes {
		return nil, starling.Invalidf("reason", "%d bytes exceed the limit of %d", len(o.Reason), starling.MaxReasonBytes)
	}
	if o.IgnoreFreeze {
		if _, err := s.replica.Propose(ctx, actor, raftfsm.TypeIgnoreFreeze, raftfsm.IgnoreFreeze{ID: id}); err != nil {
			return nil, err
		}
	}
	if err := s.cfg.Canary.IgnoreMetrics(ctx, actor, id, a, o.IgnoreMetrics); err != nil {
		return nil, err
	}
	var (
		t       raftfsm.Type
		payload any
		err     error
	)
	switch a {
	case starling.ActionCancel, starling.ActionAbort:
		t, payload = raftfsm.TypeFinish, s.ending(actor, id, a, o.Reason)
	case starling.ActionApprove:
		return s.Approve(ctx, actor, id, starling.Digest{})
	case starling.ActionPause, starling.ActionResume:
		t, payload = raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: a == starling.ActionPause}
	case starling.ActionPromote:
		t = raftfsm.TypePromote
		payload, err = s.promotion(id, o)
	default:
		err = starling.Invalidf("action", "%.40q: use cancel, approve, pause, resume, promote or abort", a)
	}
	if err != nil {
		return nil, err
	}
	res, err := s.replica.Propose(ctx, actor, t, payload)
	if errors.Is(err, starling.ErrConflict) {
		if d, ok := s.replica.FindDeployment(s.replica.View(), id); ok && endedBy(d, a, actor) {
			return d, nil // a retry whose first try was done: its proof is in the record
		} else if ok && o.IgnoreMetrics != "" && d.Phase == starling.PhaseSucceeded {
			return d, nil // only its metrics had held it
		}
	}
	if err != nil {
		return nil, err
	}
	return res.Deployment, nil
}

// endedBy reports whether a deployment has ended as an action wants it to.
func endedBy(d *starling.Deployment, a starling.Action, actor string) bool {
	switch a {
	case starling.ActionCancel:
		return d.Phase == starling.PhaseCancelled
	case starling.ActionAbort:
		return d.Phase == starling.PhaseFailed && d.WasAbortedBy(actor)
	}
	return false
}

func endText(a starling.Action, actor string) string {
	word := "cancelled"
	if a == starling.ActionAbort {
		word = "aborted"
	}
	return strings.TrimSpace(word + " by " + actor)
}

// ending keeps the counts of the moment in the record. What is cancelled goes back in any
// case, what is aborted as the strategy says.
func (s *Service) ending(actor, id string, a starling.Action, reason string) raftfsm.Finish {
	f := raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled, Cause: starling.CauseCancelled, Reason: endText(a, actor)}
	if a == starling.ActionAbort {
		f.Phase, f.Cause, f.AbortedBy = starling.PhaseFailed, starling.CauseAborted, actor
	}
	if reason != "" {
		f.Reason += ": " + reason
	}
	f.Reason = starling.Clip(f.Reason, starling.MaxReasonBytes)
	if d, ok := s.replica.Deployment(id); ok {
		f.Counts, f.Bytes, f.Times, f.Unreachable = d.Machines, d.Bytes, d.Times, d.UnreachableRegions
	}
	return f
}

// promotion names the step that is to end: the one under way, unless the caller does.
func (s *Service) promotion(id string, o starling.ActionOptions) (raftfsm.Promote, error) {
	p := raftfsm.Promote{ID: id, All: o.All}
	if o.Wave != nil {
		p.From = *o.Wave
	} else if d, ok := s.replica.FindDeployment(s.replica.View(), id); ok {
		p.From = d.Wave
	}
	return p, s.unfrozen(id)
}

// Refused lists the actions that fit d's phase, but would fail now.
func (s *Service) Refused(d *starling.Deployment) []starling.Action {
	held := func() bool { return d.Paused || s.unfrozen(d.ID) != nil }
	switch {
	case d.Phase == starling.PhaseAwaitingApproval && held():
		return []starling.Action{starling.ActionApprove}
	case d.Phase == starling.PhaseRollingOut && (held() || raftfsm.HooksAwaited(d)):
		return []starling.Action{starling.ActionPromote}
	}
	return nil
}

// unfrozen refuses what would begin a step while a freeze holds.
func (s *Service) unfrozen(id string) error {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil // the proposal fails
	}
	v := s.replica.View()
	d, ok := s.replica.FindDeployment(v, id)
	if !ok {
		return nil // the state machine says so
	}
	if why := t.State.Frozen(v, d, t.Now()); why != "" {
		return fmt.Errorf("%w: deployment %s is %s: wait, or override the freeze (starling resume %s --ignore-freeze); the override is recorded", starling.ErrConflict, id, why, id)
	}
	return nil
}
