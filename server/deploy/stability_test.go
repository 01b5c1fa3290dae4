package deploy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

var (
	rebooted       = servertest.Fault{Down: true, Ailing: true, Stability: starling.Stability{Interrupted: 1, Starting: 1, Excused: 1}}
	brokenNewcomer = servertest.Fault{Failed: true, Stability: starling.Stability{NotRunning: 1, Inconclusive: 1}}
)

func crashing(crashes, before int64) servertest.Fault {
	return servertest.Fault{Crashed: true, Ailing: true, Stability: starling.Stability{
		Excused: 1, Crashed: 1, Recent: starling.CrashRate{Crashes: crashes, Seconds: 60}, Previous: starling.CrashRate{Crashes: before, Seconds: 600},
	}}
}

func advisesRollback(s *servertest.Serving) bool {
	return slices.ContainsFunc(s.Term.State.AllAilments(s.FSM.View(), s.Clock.Now()), func(a starling.Ailment) bool { return a.Rollback != "" })
}

func TestRolloutWatchAndAdviceExcuseTheSameMachines(t *testing.T) {
	for name, c := range map[string]struct {
		maxFailed string
		fault     servertest.Fault
	}{
		"reboot": {"0%", rebooted}, "broken newcomer": {"0%", brokenNewcomer},
		"one crash": {"auto", crashing(1, 0)}, "usual crashes": {"auto", crashing(3, 30)},
	} {
		t.Run(name, func(t *testing.T) {
			s := secondRollout(t, func(s *starling.Strategy) { watchOneMinute(s); s.MaxFailed, s.Waves = c.maxFailed, []string{"100%"} })
			s.Faults["v2"] = onlyIn("eu", 1, c.fault)
			s.Await("v2", starling.PhaseSucceeded)
			if wantNoRevert(t, s, "v2"); advisesRollback(s) {
				t.Error("a rollback is advised")
			}
			s.Faults["v2"] = onlyIn("eu", 1, crashing(3, 0))
			awaitRevert(t, s)
		})
	}
}

func TestAutoNeedsNoTrafficBlock(t *testing.T) {
	s := secondRollout(t, func(s *starling.Strategy) { s.MaxFailed, s.Traffic = "auto", nil })
	s.Faults["v2"] = onlyIn("eu", 1, crashing(3, 0))
	servertest.Contains(t, s.Await("v2", starling.PhaseFailed).Reason, "1 of 12 machines crashed", `"auto"`)
	s.Release("v3")
	s.Faults["v3"] = s.Faults["v2"]
	if s.For(2 * time.Second); !advisesRollback(s) {
		t.Error("no rollback is advised")
	}
}

func TestFailedTrialsEndARollout(t *testing.T) {
	for name, c := range map[string]struct {
		machines int
		fault    servertest.Fault
		want     starling.Phase
	}{
		"less than a tenth": {1, servertest.Fault{Failed: true}, starling.PhaseSucceeded},
		"a tenth":           {2, servertest.Fault{Failed: true}, starling.PhaseFailed},
		"many new machines": {4, brokenNewcomer, starling.PhaseFailed},
	} {
		t.Run(name, func(t *testing.T) {
			s := secondRollout(t, func(s *starling.Strategy) { s.MaxFailed, s.Waves = "auto", []string{"100%"} })
			s.Faults["v2"] = onlyIn("us", c.machines, c.fault)
			s.Await("v2", c.want)
		})
	}
}

func TestProgressDeadlineWaitsForStartingMachines(t *testing.T) {
	s := secondRollout(t, func(s *starling.Strategy) { s.ProgressDeadline = starling.Duration(20 * time.Second) })
	s.Faults["v2"] = onlyIn("eu", 4, rebooted)
	s.For(50 * time.Second)
	servertest.WantPhase(t, s.Deployment("v2"), starling.PhaseRollingOut)
	s.Faults["v2"] = onlyIn("eu", 4, servertest.Fault{Down: true})
	servertest.Contains(t, s.Await("v2", starling.PhaseFailed).Reason, "progress_deadline")
}
