package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSummaryShowsHooks(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	d := &starling.Deployment{ID: "d1", Phase: starling.PhaseFailed, Hooks: []starling.HookRun{
		{Scope: starling.HookDeployment, Region: "us", State: starling.HookDone, Attempt: 2, Worker: "w1/hook", BeganAt: at, EndedAt: at.Add(1500 * time.Millisecond)},
		{Scope: starling.HookRegion, Region: "eu", State: starling.HookDropped},
	}}
	out := piped.Result(d, at)
	for _, want := range []string{"  hook pre.deployment done on worker w1 of us in 1.5s (attempt 2)\n", "  hook pre.region.eu dropped\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("the summary lacks %q:\n%s", want, out)
		}
	}
}

func TestAHookHasADurationOnlyWithBothTimes(t *testing.T) {
	for _, h := range []starling.HookRun{{BeganAt: noon}, {EndedAt: noon}} {
		h.Scope, h.State, h.Attempt = starling.HookDeployment, starling.HookDropped, 1
		wantText(t, hookText(&h), "pre.deployment dropped")
	}
	wantLines(t, hookLines(&starling.Deployment{SkippedHooks: []string{"pre.deployment"}, Hooks: []starling.HookRun{{
		Scope: starling.HookRegion, Region: "eu", Post: true, State: starling.HookDone, Worker: "w1/hook", Attempt: 2, BeganAt: noon, EndedAt: noon.Add(1234567 * time.Microsecond),
	}}}), "  hook pre.deployment skipped", "  hook post.region.eu done on worker w1 of eu in 1.235s (attempt 2)")
}
