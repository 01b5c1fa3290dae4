package deploy_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func revertingAtHome(t *testing.T, s *servertest.Serving) *starling.Reverting {
	t.Helper()
	apps, err := s.Term.State.AppCounts(s.FSM.View(), s.Clock.Now())
	if err != nil {
		t.Fatal(err)
	}
	return control.MergeStatus(s.FSM.View(), "web", []control.RegionAnswer{{Region: s.Name, Apps: apps}}, s.Clock.Now()).Apps[0].Reverting
}

func TestRevertDoesNotBlameThePreviousRelease(t *testing.T) {
	crashes, fails := servertest.Fault{Crashed: true, Ailing: true, Stays: true}, servertest.Fault{ErrorRate: 1, Stays: true}
	for name, c := range map[string]struct {
		from  starling.Phase
		fault servertest.Fault
	}{
		"crash in the rollout":  {starling.PhaseRollingOut, crashes},
		"errors in the rollout": {starling.PhaseRollingOut, fails},
		"crash in the watch":    {starling.PhaseSucceeded, crashes},
		"errors in the watch":   {starling.PhaseSucceeded, fails},
	} {
		t.Run(name, func(t *testing.T) {
			s := servertest.NewServing(t, nil, watchOneMinute)
			s.Release("v1", "v2")
			s.Begin("v3")
			s.Await("v3", c.from)
			s.Break("v3", c.fault)
			s.Until(time.Minute, func() bool { d := s.Deployment("v3"); return d.Phase == starling.PhaseFailed || d.RevertedBy != "" })
			blamesOnlyV3 := func() bool {
				for _, a := range s.Server.Status.Ailments() {
					if a.Deployment != "v3" || a.Rollback != "" || !a.Reverting {
						t.Fatalf("%+v", a)
					}
				}
				return false
			}
			s.Until(30*time.Second, func() bool {
				if r := revertingAtHome(t, s); r == nil || r.From != "v3" || r.To != s.Deployment("v2").Artifact {
					t.Fatalf("reverting: %+v", r)
				}
				return blamesOnlyV3()
			})
			delete(s.Faults, "v3")
			if s.Until(10*time.Second, blamesOnlyV3); revertingAtHome(t, s) != nil {
				t.Error("the revert has not ended")
			}
			wantAnnounced(t, s, 0)

			s.For(time.Minute) // until the watch of v2 is over
			s.Break("v2", servertest.Fault{Ailing: true})
			s.For(30 * time.Second)
			wantAnnounced(t, s, 1, "starling rollback web --to 1")
		})
	}
}
