package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAGoalStatesItsKind(t *testing.T) {
	for name, c := range map[string]struct {
		submit Submit
		want   starling.DeploymentKind
	}{
		"a deployment":          {Submit{Artifact: digestOf("v3")}, starling.KindDeploy},
		"the highest priority":  {Submit{Artifact: digestOf("v1"), Priority: starling.MaxPriority}, starling.KindDeploy},
		"a queued rollback":     {Submit{Rollback: true, Stepwise: true}, starling.KindRollback},
		"a preempting rollback": {Submit{Rollback: true, Stepwise: true, Preempt: true}, starling.KindRollback},
		"a rollback at once":    {Submit{Rollback: true, Stepwise: true, Preempt: true, AtOnce: true}, starling.KindRollback},
		"a restart":             {Submit{Order: starling.OrderRestart}, starling.KindRestart},
		"a stop":                {Submit{Order: starling.OrderStop}, starling.KindStop},
		"a deletion":            {Submit{Order: starling.OrderDelete}, starling.KindDelete},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWayBack(t)
			wantError(t, "v1", w.step("v1"), nil)
			wantError(t, "v2", w.step("v2"), nil)
			id, err := w.submit(c.submit)
			wantError(t, "the submission", err, nil)
			if w.job(id).Phase == starling.PhaseQueued {
				w.do(TypeStart, Start{ID: id})
			}
			g, _ := w.fsm.View().Goal("web")
			wantEqual(t, "the goal's deployment", g.Deployment, id)
			wantEqual(t, "the deployment's kind", w.job(id).Kind(), c.want)
			wantEqual(t, "the goal's kind", g.Kind, c.want)

			unstated := *g
			unstated.Kind = ""
			wantEqual(t, "whether it goes back, without its kind", unstated.EffectiveKind().GoesBack(), c.want == starling.KindRollback)
		})
	}
}

// Such a deployment does not follow the newest release, so only its kind tells it from a rollback.
func TestAHotfixAfterAFailedRolloutIsNoRollback(t *testing.T) {
	w := newWayBack(t)
	wantError(t, "v1", w.step("v1"), nil)
	wantError(t, "v2", w.step("v2?"), nil)
	id, err := w.submit(Submit{Artifact: digestOf("v3"), Priority: starling.MaxPriority})
	wantError(t, "the hotfix", err, nil)
	w.rollOut(id)
	g, _ := w.fsm.View().Goal("web")
	wantEqual(t, "follows the release", g.FollowsRelease, false)
	wantEqual(t, "goes back", g.EffectiveKind().GoesBack(), false)
	wantEqual(t, "urgent", g.EffectiveKind().Urgent(), false)
}

func TestAFailedRolloutMakesARevert(t *testing.T) {
	w := newWayBack(t)
	wantError(t, "v1", w.step("v1"), nil)
	wantError(t, "v2", w.step("v2!"), nil)
	g, _ := w.fsm.View().Goal("web")
	wantEqual(t, "the kind", g.Kind, starling.KindRevert)
	wantEqual(t, "goes back", g.EffectiveKind().GoesBack(), true)
}
