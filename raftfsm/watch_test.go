package raftfsm

import (
	"testing"
	"time"
)

func TestWhatInterruptsAWatch(t *testing.T) {
	for story, want := range map[string]string{
		"v1:canary":                      "",
		"v1 v2 v3:fetching":              "d2",
		"v1 v2 v2:canary":                "d2",
		"v1 v2 v2:canary ignore-metrics": "",
		"v1 v2 run=b v2:canary":          "",
		"v1 v2 v3:canary":                "",
		"v1 v2 pre-hook v3:canary":       "",
		"v1 v2 no-traffic v3?":           "",
		"v1 v2 stop:queued":              "",
		"v1 v2 back:queued":              "",
		"v1 v2 takeover":                 "",
		"v1 v2 archive=d2":               "",
		"v1 v2 v2 archive=d3":            "",
		"":                               "",
	} {
		wantEqual(t, story, playTrials(t, story).watched(), want)
		wantEqual(t, story+" at level 9", playWatched(t, story).watched(), want)
	}
}

func TestOnlyARenewedWatchHasThePresentSettings(t *testing.T) {
	for story, want := range map[string]time.Duration{"v1 v2": time.Minute, "v1 v2 v3:canary longer-watch cancel": 2 * time.Minute} {
		w := playTrials(t, story)
		began := w.clock
		d, _ := w.play(t, "longer-watch").fsm.View().Watched(goalOf(t, w.driver, "web"), w.clock)
		wantEqual(t, story+": setting", d.Spec.Deploy.Strategy.Traffic.Watch.D(), want)
		wantEqual(t, story+": start and end", []time.Duration{d.EndedAt.Sub(began), d.WatchEnd.Sub(began)}, []time.Duration{0, want})
		wantEqual(t, story+": stored setting", w.job("d2").Spec.Deploy.Strategy.Traffic.Watch.D(), time.Minute)
	}
	for _, then := range []string{"no-traffic", "app-unknown"} {
		wantEqual(t, then, playTrials(t, "v1 v2 v3:canary cancel "+then).watched(), "")
	}
}

func TestStopsAndRollbacksRepeatNoRelease(t *testing.T) {
	for story, want := range map[string]bool{"v1 restart": true, "v1 stop": false, "v1 to=1": false} {
		w := playUnfinished(t, story)
		wantEqual(t, story, Repeats(w.job("d2"), w.job("d1")), want)
	}
}
