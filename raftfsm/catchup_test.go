package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// In these stories, asia misses both hooks of v1, or only its post hook.
const (
	asiaMissesBothHooks = "region-hooks v1:canary skip=asia done "
	asiaMissesPostHook  = "region-hooks v1:canary hook skip=asia done "
)

func TestWhenARegionMayCatchUp(t *testing.T) {
	for story, want := range map[string]bool{
		"region-hooks v1":                        false,
		asiaMissesBothHooks:                      true,
		asiaMissesBothHooks + "restart:fetching": true,
		asiaMissesBothHooks + "stop":             false,
		asiaMissesBothHooks + "moving":           false,
		asiaMissesBothHooks + "app-unknown":      false,
		asiaMissesPostHook:                       true,
		asiaMissesPostHook + "v2:fetching":       true,
		asiaMissesPostHook + "restart:fetching":  false,
	} {
		wantEqual(t, story, playAtLevel(t, Level, story, "asia").fsm.View().MayCatchUp("web", "asia"), want)
	}
}

func TestFailedCatchUpIsNotRepeated(t *testing.T) {
	w, again := playAtLevel(t, Level, asiaMissesBothHooks, "asia"), CatchUpBegin{App: "web", Region: "asia"}
	w.do(TypeCatchUpBegin, again)
	wantError(t, "while it runs", w.attempt(TypeCatchUpBegin, again), starling.ErrConflict)
	wantError(t, "after its failure", w.play(t, "hook-fails").attempt(TypeCatchUpBegin, again), starling.ErrConflict)
}

func TestPostHookWaitsWhileMachinesMayRunAnotherRelease(t *testing.T) {
	for story, want := range map[string]bool{
		"":                       false,
		"v1 stop":                false,
		"v1 v2:fetching":         false,
		"v1 v2 back v3:building": false,
		"v1:building":            true,
		"v1:fetching":            true,
		"v1 v2:canary":           true,
		"v1 restart:fetching":    true,
		"v1 stop v2:fetching":    true,
		"v1 v2 back:fetching":    true,
		"v1 v2? v3:fetching":     true,
	} {
		wantEqual(t, story, playUnfinished(t, story).fsm.View().DefersPostHook("web", "east"), want)
	}
}
