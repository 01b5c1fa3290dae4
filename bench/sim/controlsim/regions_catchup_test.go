package controlsim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// withMissedRelease returns a scenario in which r2 was taken over, and has missed a release with hooks.
func withMissedRelease(t *testing.T) (s *regionScenario, home, other *region) {
	s, home, other = withApp(t)
	s.away, other.lost, s.suspends = other, true, true
	s.pass(15 * time.Second)
	s.takeOver("web")
	s.requireNoFault()
	s.deployWeb()
	return s, home, other
}

func TestRegionCatchesUpDuringALaterRollout(t *testing.T) {
	for name, c := range map[string]struct {
		regions           [][]string
		hooks, post, held bool
	}{
		"before its turn":       {[][]string{{"r1"}, {"r2"}}, true, true, false},
		"during its turn":       {nil, true, false, false},
		"release without hooks": {nil, false, false, false},
		"region stays held":     {nil, false, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, home, other := withMissedRelease(t)
			a, next := s.apps["web"], artifactOf("next")
			stored, _ := home.fsm.View().App("web")
			app := *stored
			app.Deploy.Strategy = starling.Strategy{Waves: []string{"1%", "100%"}, Regions: c.regions, Bake: starling.Duration(10 * time.Minute), AutoRevert: true}
			if !c.hooks {
				app.Deploy.Hooks.Region = nil
			}
			s.builds[next] = modelRelease{a.serial, s.next(), a.secret}
			for _, r := range s.regions {
				s.hooksRun[hookRun{r.name, s.builds[next].build, false}] = !c.hooks
			}
			s.command(home, raftfsm.TypeAppApply, raftfsm.AppApply{App: app})
			s.command(home, raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: next, App: "web", Bytes: 1, Files: 1, Chunks: 1}})
			id := s.submit(home, "web", &a, raftfsm.Submit{Artifact: next})
			s.pass(time.Minute)
			if s.comeBack(""); c.held {
				s.busyWorker = other
			}
			s.pass(time.Minute)
			for _, m := range other.machines {
				if runs := s.installed[m]["web"].runs; runs != a.wanted() && runs != s.builds[next] && !c.held || s.hooksRun[hookRun{other.name, a.wanted().build, true}] != c.post {
					t.Fatal(strings.Join(s.trace, "\n"))
				}
			}
			s.command(home, raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled, Reason: "cancelled"})
			if d, _ := home.fsm.View().Deployment(id); (len(d.HeldRegions) > 0) != c.held {
				t.Errorf("the result names %v as held", d.HeldRegions)
			}
			s.busyWorker = nil
			s.requireNoFault()
		})
	}
}

func TestRestartWaitsForAMissedHook(t *testing.T) {
	s, home, other := withMissedRelease(t)
	s.busyWorker = other
	s.comeBack("")
	s.pass(15 * time.Second)
	id := s.submit(home, "web", new(s.apps["web"]), raftfsm.Submit{Order: starling.OrderRestart})
	s.pass(time.Minute)
	if d, _ := home.fsm.View().Deployment(id); d.Phase != starling.PhaseRollingOut {
		t.Fatalf("the restart is %s while a region is held", d.Phase)
	}
	s.busyWorker, s.mustSucceed[id] = nil, home
	s.requireNoFault()
}

func TestRollbackSkipsOnlyTheHooksThatARegionHasRun(t *testing.T) {
	for name, c := range map[string]struct{ forward, reachable bool }{
		"to the region's release": {false, false},
		"to a missed release":     {true, false},
		"the region has returned": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, home, other := withMissedRelease(t)
			if c.forward {
				s.deployWeb()
			}
			if s.busyWorker = other; c.reachable {
				s.comeBack("")
				s.pass(15 * time.Second)
			}
			a := s.apps["web"]
			a.history = a.history[:len(a.history)-1]
			s.apps["web"], s.hooksRun[hookRun{other.name, a.wanted().build, true}] = a, true // the post hook stays skipped
			id := s.submit(home, "web", &a, raftfsm.Submit{Rollback: true, Stepwise: true, Preempt: true, SkipHooks: true})
			s.pass(time.Minute)
			if d, _ := home.fsm.View().Deployment(id); d.Phase != starling.PhaseSucceeded || (len(d.HeldRegions) > 0) != c.reachable {
				t.Fatalf("the rollback is %s, and holds %v", d.Phase, d.HeldRegions)
			}
			if s.comeBack(""); c.forward {
				s.busyWorker = nil
			}
			s.requireNoFault()
		})
	}
}

func TestOrderEndsIfTheMissedHookOfItsHomeFails(t *testing.T) {
	for _, order := range []starling.Order{starling.OrderRestart, starling.OrderStart} {
		s, _, held := withMissedRelease(t)
		s.busyWorker = held
		s.comeBack("")
		failCatchUp := func() {
			s.pass(15 * time.Second)
			home := s.region(s.apps["web"].home)
			for _, d := range home.fsm.View().Active() {
				if d.Order == starling.OrderCatchUp {
					s.command(home, raftfsm.TypeFinish, raftfsm.Finish{ID: d.ID, Phase: starling.PhaseFailed, Reason: "the hook has failed"})
				}
			}
			s.pass(time.Minute)
		}
		for failCatchUp(); s.apps["web"].home != held.name; s.pass(15 * time.Second) {
			atHome((*regionScenario).move)(s, "web")
		}
		if order == starling.OrderStart {
			atHome((*regionScenario).stop)(s, "web")
			s.pass(time.Minute)
		}
		id := s.submit(held, "web", new(s.apps["web"]), raftfsm.Submit{Order: order})
		failCatchUp()
		if d, _ := held.fsm.View().Deployment(id); d.Phase != starling.PhaseSucceeded || len(d.HeldRegions) != 1 {
			t.Errorf("the %s is %s, and holds %v", order, d.Phase, d.HeldRegions)
		}
	}
}
