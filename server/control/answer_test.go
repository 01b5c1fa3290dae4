package control

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestAMissedDeadlineSaysWhatWasAwaited(t *testing.T) {
	for want, arrange := range map[string]func(*world) string{
		"queued: no worker had a free slot": func(w *world) string {
			w.app("web", frozenUntil("04:00")) // a wait of a later phase is no reason
			return w.submit(raftfsm.Submit{App: "web"})
		},
		"queued: paused": func(w *world) string {
			id := w.deploy("web")
			w.pauseDeployment(id)
			return id
		},
		"queued: its next step came too late": func(w *world) string { return w.deploy("web") },
		"awaiting_approval: nobody approved it": func(w *world) string {
			w.app("web", withStrategy(starling.Strategy{Approval: true}))
			return w.reach(w.deploy("web"), starling.PhaseAwaitingApproval).ID
		},
	} {
		w := newWorld(t, 1)
		id := arrange(w)
		w.skip(30 * time.Minute)
		if decisions := w.leader.Decide(w.view(), w.Now); len(decisions) != 1 || !w.commit(w.testRegion, decisions) {
			t.Errorf("at the deadline: %+v", decisions)
		}
		if got := w.wantPhase(id, starling.PhaseFailed).Reason; got != "deadline of 30m passed in phase "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWhyExplainsTheGateOnlyWhileARegionIsAwaited(t *testing.T) {
	w := newWorld(t, 1)
	w.onCache = holdsOneChunk
	id := w.deploy("web")
	w.settle()
	wantText(t, w.why(id), "Gate: all regions")
	w.onCache = nil
	w.pauseDeployment(id)
	w.settle()
	wantText(t, w.why(id), "!Gate")
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id})
	wantText(t, w.why(id), "Nothing holds it")
	w.allMachines(keepsFetching)
	w.settle()
	wantText(t, w.why(id), "0 of 1 machine staged", "!Gate", "!Nothing holds it", "!pause staging")
}

func TestWhyNamesBrokenMachinesWhileOthersAreAwaited(t *testing.T) {
	for phase, slow := range map[starling.Phase]behaviour{starling.PhaseStaging: keepsFetching, starling.PhaseRollingOut: keepsActivating, starling.PhaseAwaitingApproval: nil} {
		w := newWorld(t, 4)
		w.app("web", withStrategy(starling.Strategy{Approval: slow == nil}))
		w.machines[0].onReport = hasFullDiskWhileFetching
		w.machines[1].onReport = slow
		id := w.deploy("web")
		w.settle()
		w.wantPhase(id, phase)
		if why := w.why(id); strings.Contains(why, "left behind: east-1") != (slow != nil) {
			t.Errorf("%s: %s", phase, why)
		}
	}
}

func TestWhyShowsNoNegativeDuration(t *testing.T) {
	w := newWorld(t, 0)
	w.app("web", frozenUntil("04:00"))
	id := w.deploy("web")
	w.pauseDeployment(id)
	w.skip(-time.Minute) // as on a leader whose clock is behind
	wantText(t, w.why(id), "paused by test 0s ago")
	w.skip(40 * time.Minute)
	wantText(t, w.why(id), "fails at its deadline, in 0s")
}

func TestAWaitNamesItsCommandIfItHasOne(t *testing.T) {
	for command, want := range map[string]string{"": "It is held.", "starling resume d1": "It is held: run `starling resume d1` to continue."} {
		w := wait{Text: "it is held", Command: command}
		wantEqual(t, command, w.sentences(nil)[0], want)
	}
}
