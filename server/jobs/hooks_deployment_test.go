package server

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestPreHookWaitsForApproval(t *testing.T) {
	b := oneRegion(t, 1)
	term := toStaging(t, b, func(a *starling.App) { withHooks(a); a.Deploy.Strategy.Approval = true })
	b.report(term, "web", starling.MachineStaged, "m0")
	b.run(term, 10*second, second, func() bool { return false })
	wantPhase(t, b.deployment("d1"), starling.PhaseAwaitingApproval)
	if hooks := b.deployment("d1").Hooks; len(hooks) > 0 {
		t.Fatalf("hooks before the approval: %+v", hooks)
	}
	if _, err := b.server.Act(t.Context(), "ann", "d1", starling.ActionApprove, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	b.look(term)
	takeHook(t, clientOf(b.server, node("us", "w1", starling.RoleWorker)), "pre.deployment")
	if g, _ := b.fsm.View().Goal("web"); g.Stage != starling.StageFetch {
		t.Errorf("machines may activate before the hook ends: %+v", g)
	}
}

func TestExcludedHomeRunsTheDeploymentHook(t *testing.T) {
	b := oneRegion(t, 1)
	b.app("web", func(a *starling.App) { withHooks(a); a.Deploy.Targets = "region == eu" })
	art := b.artifact("v1")
	b.must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "web", Artifact: art, Regions: []string{"eu"}, Scoped: true})
	b.must(raftfsm.TypeStart, raftfsm.Start{ID: "d1"})
	b.must(raftfsm.TypePlaced, raftfsm.Placed{ID: "d1", Placing: starling.Placing{Name: "eu", Placed: true}})
	b.must(raftfsm.TypeAdvance, raftfsm.Advance{ID: "d1", From: starling.PhaseReplicating, To: starling.PhaseStaging})
	b.must(raftfsm.TypeAdvance, raftfsm.Advance{ID: "d1", From: starling.PhaseStaging, To: starling.PhaseRollingOut})
	wantScope(t, b.deployment("d1"), "[eu] [] [us]")
	term := b.elect()
	b.look(term)
	b.place(term, art)
	b.look(term)
	if !b.fsm.View().Placed(art) {
		t.Fatal("the home has no copy")
	}
	takeHook(t, clientOf(b.server, node("us", "w1", starling.RoleWorker)), "pre.deployment")
}
