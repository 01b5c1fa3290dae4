package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Servers of level 9 store an empty list as none, so a transition or a plan's hash must not tell them apart.
func TestEmptyListsOfHooksDoNotChangeASpecsDigest(t *testing.T) {
	digest := func(list []string) starling.Digest {
		hooks := &starling.OnceHooks{Pre: []string{"./migrate"}, Secrets: list, SkipOnRollback: list}
		app := starling.App{Name: "a", Deploy: starling.DeploySpec{Hooks: starling.Hooks{Region: hooks, Deployment: hooks}}}
		d := app.SpecDigest()
		if (hooks.Secrets == nil) != (list == nil) {
			t.Error("the app was changed")
		}
		return d
	}
	if digest([]string{}) != digest(nil) {
		t.Error("an empty list has another digest than none")
	}
	if digest([]string{"pre"}) == digest(nil) {
		t.Error("a list has the same digest as none")
	}
}

func TestRestoreKeepsTheLevelThatAFeedsAppNeeds(t *testing.T) {
	for want, process := range map[int]starling.Process{
		MinLevel:            {Run: []string{"./mail"}},
		LevelProcessTargets: {Run: []string{"./mail"}, Targets: "role == mail"},
	} {
		d := newDriver(t)
		d.applyTargets("other", "")
		snapshot := snapshotOf(t, d.fsm)
		d.must(d.cmd(TypeAppApply, AppApply{App: starling.App{Name: "a", Deploy: starling.DeploySpec{Processes: map[string]starling.Process{"mail": process}}}}))
		d.release("a", "a1", starling.PhaseSucceeded)
		if got := readBackup(t, withFeed(t, snapshot, d.fsm.View().FeedGoals())).Level(); got != want {
			t.Errorf("with the process %+v, the level is %d, want %d", process, got, want)
		}
	}
}
