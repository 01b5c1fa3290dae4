package deploy_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// failedWatch returns a fleet whose automatic rollback from v2 to v1 has just begun, and that rollback's ID.
func failedWatch(t *testing.T) (*servertest.Serving, string) {
	t.Helper()
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Edit(func(d *starling.DeploySpec) { d.DeregisterDelay = starling.Duration(time.Second) }) // for level 8
	s.Release("v0", "v1")
	s.For(time.Minute)
	s.Release("v2")
	s.Break("v2", servertest.Fault{Crashed: true})
	if !s.Until(time.Minute, func() bool { return s.Deployment("v2").RevertedBy != "" }) {
		t.Fatal("v2 was not reverted")
	}
	return s, s.Deployment("v2").RevertedBy
}

func TestRollbackSkipsAReleaseThatAWatchReverted(t *testing.T) {
	s, back := failedWatch(t)
	s.Await(back, starling.PhaseSucceeded)
	s.Submit("v1-again", "web", s.Deployment("v1").Artifact)
	s.Await("v1-again", starling.PhaseSucceeded)
	servertest.Contains(t, s.FSM.View().RollbackCommand("web"), "--to 1")
	d, _, err := s.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
	if err != nil {
		t.Fatal(err)
	}
	if d.RollbackOf != "v0" {
		t.Errorf("it restores %s", d.RollbackOf)
	}
}

func TestRevertSkipsAReleaseThatAWatchReverted(t *testing.T) {
	for _, end := range []starling.Phase{starling.PhaseCancelled, starling.PhaseFailed} {
		s, _ := failedWatch(t)
		s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "second", App: "web", Rollback: true, Preempt: true, Regions: []string{"ap", "eu", "us"}})
		s.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "second", Phase: end, Reason: "a test"})
		if s.For(10 * time.Second); s.Running("v1") != 12 {
			t.Errorf("the second rollback is %s: %d machines run v1, and %d v2", end, s.Running("v1"), s.Running("v2"))
		}
	}
}

// The earlier release may be unable to start, as after a migration.
func TestReleaseStaysATargetIfItsAutomaticRollbackWasUndone(t *testing.T) {
	for _, end := range []starling.Phase{starling.PhaseCancelled, starling.PhaseFailed} {
		s, back := failedWatch(t)
		s.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: back, Phase: end, Reason: "a test"})
		s.Break("v2", servertest.Fault{})
		s.For(2 * time.Second)
		s.Release("v3")
		d, _, err := s.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
		if err != nil {
			t.Fatal(err)
		}
		if d.RollbackOf != "v2" {
			t.Errorf("the automatic rollback is %s: the next one restores %s", end, d.RollbackOf)
		}
	}
}
