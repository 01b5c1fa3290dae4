package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// An urgent deployment passes those of its app that a freeze, an approval or a pause holds. They wait in the queue, with
// PassedBy set. They go on after it, unless it has made a release that they would undo. The leader proposes both
// commands, because only it evaluates freezes.
const (
	TypePass    Type = "deployment.pass"
	TypePassEnd Type = "deployment.pass_end"
)

// LevelPass covers both commands, and Submit.PassQueue.
const LevelPass = 10

// Pass lets deployment By go before the held one, and before the older ones in the queue. A held one that is rolling out
// cannot return to the queue, and is cancelled. Result: Deployment, the held one.
type Pass struct {
	ID    string         `json:"id"`
	Phase starling.Phase `json:"phase"` // in which it is held
	Hold  string         `json:"hold"`  // what holds it, for people
	By    string         `json:"by"`
}

// PassEnd returns a passed deployment to its place in the queue. Result: Deployment.
type PassEnd struct {
	ID string `json:"id"`
}

// Passable reports whether another deployment may pass d. Rollbacks and orders are urgent themselves.
func Passable(d *starling.Deployment) bool {
	return d.Order == "" && d.RollbackOf == "" && !d.IsBuild() && d.PassedBy == ""
}

func (t *tx) pass(p *Pass) (Result, error) {
	held, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	urgent, err := t.running(p.By)
	if err != nil {
		return Result{}, err
	}
	if h, u := held.rec, urgent.rec; h.Phase != p.Phase || !Passable(h) || h.ID == u.ID || LaneOf(u) != h.App || u.PassedBy != "" || u.Paused {
		return Result{}, fmt.Errorf("%w: deployment %s cannot pass %s, which is %s", starling.ErrConflict, u.ID, h.ID, h.Phase)
	}
	if err := t.setAside(held, urgent.rec, clip(p.Hold, maxVerdictBytes)); err != nil {
		return Result{}, err
	}
	return Result{Deployment: t.deployment(p.ID).rec}, t.passQueue(urgent)
}

// passQueue sets aside the deployments that were queued before an urgent one.
func (t *tx) passQueue(urgent *row[starling.Deployment]) error {
	for _, r := range t.unfinished(urgent.rec.App) {
		if r.seq < urgent.seq && r.rec.Phase == starling.PhaseQueued && Passable(r.rec) {
			if err := t.setAside(r, urgent.rec, "it is queued"); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *tx) setAside(r *row[starling.Deployment], urgent *starling.Deployment, hold string) error {
	d := *r.rec
	d.PassedBy = urgent.ID
	fate := "continues afterwards"
	switch {
	case d.Phase == starling.PhaseRollingOut:
		d.Cause, fate = starling.CausePassed, "is cancelled and reverted: deploy it again"
		reason := fmt.Sprintf("cancelled for urgent deployment %s, which could not wait (%s): deploy it again", urgent.ID, hold)
		if err := t.end(&d, starling.PhaseCancelled, reason); err != nil {
			return err
		}
	case d.Phase != starling.PhaseQueued && d.Phase != starling.PhaseBuilding:
		// Machines stop staging it. If they do not all run the newest release, a revert would switch some, so the goal stays.
		if g, err := t.goalOf(&d); err == nil && g.rec.FollowsRelease {
			t.revert(new(d), g)
		}
		approvals := d.Approvals
		if err := t.postpone(&d, "it follows urgent deployment "+urgent.ID); err != nil {
			return err
		}
		if keepsRelease(urgent) {
			d.Approvals = approvals
		}
	}
	if !d.Phase.Terminal() && !keepsRelease(urgent) && r.seq < t.deployment(urgent.ID).seq {
		fate = "is cancelled if " + urgent.ID + " succeeds, since it would undo that"
	}
	t.putDeployment(r, &d)
	detail := fmt.Sprintf("%s goes before %s (%s), which %s", urgent.ID, d.ID, hold, fate)
	t.emitFor(starling.EventDeploymentPassed, &d, detail)
	t.emitFor(starling.EventDeploymentPassed, urgent, detail)
	return nil
}

// reclaimGoal gives d the generation of the goal that stayed in force when d was passed, so that the goal is reverted when d ends.
func (t *tx) reclaimGoal(d *starling.Deployment) {
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	if g != nil && g.mod != 0 && g.rec.Deployment == d.ID && d.Generation.IsZero() && !g.rec.Stage.AtLeast(starling.StageActivate) {
		d.Generation = g.rec.Generation
	}
}

// keepsRelease reports whether a deployment that was submitted before d is still wanted after it.
func keepsRelease(d *starling.Deployment) bool {
	return d.Order == starling.OrderRestart || d.Order == starling.OrderStart || d.IsAutomaticRollback()
}

// settlePassed follows the success of d. It cancels the passed deployments that would undo d, and lets the others go on.
func (t *tx) settlePassed(d *starling.Deployment) error {
	seq := t.deployment(d.ID).seq
	for _, r := range collect(scan[starling.Deployment](t.reader, tableDeployments, byLane, newKey().str(d.App).byte(laneHeld))) {
		passed := *r.rec
		switch {
		case passed.PassedBy == "":
			continue
		case r.seq < seq && !keepsRelease(d):
			passed.Cause, passed.PassedBy = starling.CausePassed, d.ID
			reason := "it would undo deployment " + d.ID + ", which was submitted later and went first: include that change, and deploy it again"
			if err := t.end(&passed, starling.PhaseCancelled, reason); err != nil {
				return err
			}
		case t.mayEndPass(r):
			passed.PassedBy = ""
		default:
			continue
		}
		t.putDeployment(r, &passed)
	}
	return nil
}

// MayEndPass reports whether PassEnd would be accepted.
func (v View) MayEndPass(d *starling.Deployment) bool {
	return d.PassedBy != "" && v.mayEndPass(v.deployment(d.ID))
}

// mayEndPass reports whether a passed deployment may stop waiting. The one that passed it must have ended, and no newer one
// may be under way, because the passed one would undo that too.
func (r reader) mayEndPass(passed *row[starling.Deployment]) bool {
	if by := r.deployment(passed.rec.PassedBy); by != nil && !by.rec.Phase.Terminal() {
		return false
	}
	busy := r.firstInLane(passed.rec.App, laneUnderWay)
	return busy == nil || busy.seq < passed.seq && passed.rec.Phase == starling.PhaseQueued
}

func (t *tx) passEnd(p *PassEnd) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	if r.rec.PassedBy == "" || !t.mayEndPass(r) {
		return Result{}, fmt.Errorf("%w: deployment %s was not passed, or another still goes first", starling.ErrConflict, p.ID)
	}
	d := *r.rec
	d.PassedBy = ""
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}
