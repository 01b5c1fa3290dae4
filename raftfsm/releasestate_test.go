package raftfsm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTrialOfADeployment(t *testing.T) {
	w := playTrials(t, "v1 v2 v3:canary crash v4:canary abort restart:canary crash")
	judged := w.fsm.View().JudgedReleases("web", w.clock)
	for id, want := range map[string]starling.ReleaseState{"d1": "proven", "d2": "trial", "d3": "rejected", "d4": "", "d5": ""} {
		wantEqual(t, id, TrialOf(w.job(id), judged).State, want)
	}
}

func TestReleaseIsProvenTheMomentItsWatchEnds(t *testing.T) {
	w := playTrials(t, "v1 v2")
	succeeded := w.clock
	w.clock = succeeded.Add(time.Minute - 1)
	wantEqual(t, "just before", w.releaseStates()+", watching "+w.watched(), "v1:proven v2:trial, watching d2")
	w.clock = succeeded.Add(time.Minute)
	wantEqual(t, "at the end", w.releaseStates()+", watching "+w.watched(), "v1:proven v2:proven, watching ")
}

func TestAReleaseCountsAsRolledBackOnceABetterOneHasSucceeded(t *testing.T) {
	for story, want := range map[string]bool{
		"v1 v2":                    false,
		"v1 v2:canary":             false, // it has not succeeded, so it is no release yet
		"v1 v2 now done v3 fails":  false, // the newest release is no better
		"v1 v2 v3":                 false,
		"v1 v2 now":                false,
		"v1 v2 now done":           true,
		"v1 v2 now done v3":        true,
		"v1 v2 now done v2":        false, // it has a new trial
		"v1 v2 now done to=2 done": false,
	} {
		w := playTrials(t, story)
		wantEqual(t, story, w.fsm.View().RolledBack("web", "d2", w.clock), want)
	}
}
