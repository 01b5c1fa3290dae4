package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestTheNextDeploymentLetsMachinesSeeARevert(t *testing.T) {
	stop := raftfsm.Submit{Order: starling.OrderStop}
	for name, c := range map[string]struct {
		next  raftfsm.Submit
		waves []string
		waits bool
	}{
		"a restart":       {next: raftfsm.Submit{Order: starling.OrderRestart}, waits: true},
		"a stop":          {next: stop},
		"a stop in waves": {next: stop, waves: []string{"1", "100%"}, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.app("web", withStrategy(starling.Strategy{AutoRevert: true, Waves: c.waves}))
			w.release("web")
			w.allMachines(failsToActivate)
			w.reach(w.deploy("web"), starling.PhaseFailed)
			w.allMachines(nil)
			c.next.App = "web"
			id := w.submit(c.next)
			if w.advance(3*time.Second - time.Millisecond); (w.deployment(id).Phase == starling.PhaseQueued) != c.waits {
				t.Errorf("it is %s", w.deployment(id).Phase)
			}
			w.advance(time.Millisecond)
			w.wantPhase(id, starling.PhaseSucceeded)
		})
	}
}

func TestNothingWaitsAfterASuccessOrAFailureToStage(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{AutoRevert: true}))
	w.release("web")
	w.allMachines(func(_ *starling.Goal, r *starling.MachineReport) { r.State = starling.MachineFailed })
	id := w.deploy("web")
	w.settle()
	w.wantPhase(id, starling.PhaseFailed)
	w.allMachines(nil)
	id = w.deploy("web")
	w.settle()
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestARolloutIsRememberedForThreeSecondsOrUntilTheNextStart(t *testing.T) {
	l := newLook(t, starling.Counts{})
	for name, c := range map[string]struct {
		next  starling.Deployment
		after time.Duration
		want  int
	}{
		"under three seconds": {after: 3*time.Second - 1, want: 1},
		"three seconds":       {after: 3 * time.Second},
		"the next has begun":  {next: starling.Deployment{Generation: starling.Generation{Epoch: 1}}},
	} {
		c.next.App = "web"
		l.decider.noteRollouts([]*starling.Deployment{l.Dep}, l.Obs.Now)
		wantEqual(t, "an app without a goal waits", !l.decider.revertSeenAt(l.View, l.Dep).IsZero(), false)
		l.decider.noteRollouts([]*starling.Deployment{&c.next}, l.Obs.Now.Add(c.after))
		wantEqual(t, name, len(l.decider.rolling), c.want)
	}
	l.timers.revertSeenAt = l.Obs.Now.Add(time.Second)
	wantText(t, said(l.now().revertSeen()), "told of the revert")
}
