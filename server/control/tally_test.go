package control

import (
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

func TestFailedShareOfARollbackIncludesSkippedRegions(t *testing.T) {
	f := teststate.New(t)
	artifact := starling.DigestOf([]byte("v1"))
	if err := errors.Join(
		f.Apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web"}}),
		f.Apply(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: artifact}}),
		f.Apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "web", Artifact: artifact}),
		f.Apply(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled, Counts: starling.Counts{Target: 100}}),
	); err != nil {
		t.Fatal(err)
	}
	d := &starling.Deployment{
		App: "web", Home: "east", Phase: starling.PhaseRollingOut, Regions: []starling.Placing{{Name: "east"}, {Name: "west"}},
		RollbackOf: "d0", Rollback: &starling.RollbackSummary{From: starling.PlanRelease{Deployment: "d1"}},
	}
	d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"100%"}, MaxFailed: "5%"}
	for failed, want := range map[int]bool{1: false, 5: false, 6: true} {
		report := Report{Counts: starling.Counts{Target: 10, Failed: failed}}
		c := Deciding{View: f.FSM.View(), Dep: d, Obs: &Observations{
			Now: f.Now, Since: f.Now.Add(-time.Hour), dirs: &neighbours.Directories{}, Reports: map[string]map[string]Report{"web": {"east": report}},
		}}
		if got := c.tally(); got.tooManyFailed() != want {
			t.Errorf("%d of 100 failed: too many is %v", failed, !want)
		}
	}
}
