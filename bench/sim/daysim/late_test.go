package daysim

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestQueueCauseAgreesWithTheLeadersReason(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	c := brief(1)
	c.Workers, c.Apps = 1, 10
	w := newWorld(c)
	w.begin()
	for i := 0; i < len(w.fates); i += 5 { // only a hotfix can hold its app beyond the deadline of an earlier deployment
		w.fates[i].priority = starling.MaxPriority
	}
	for w.Now < c.Span || w.ended < len(w.fates) {
		e, ok := w.Next(c.Span + starling.DefaultDeadline + time.Hour)
		if !ok || w.Err != nil {
			t.Fatalf("the day did not finish: %v", w.Err)
		}
		e.Do()
	}
	causes := map[string]int{}
	for _, f := range w.fates {
		if f.was != starling.PhaseQueued {
			continue
		}
		causes[lateIn(f)]++
		if f.behindApp != strings.Contains(f.dep.Reason, "of the same app") {
			t.Errorf("%s waited for %s, but its reason is %q", f.id, lateIn(f), f.dep.Reason)
		}
	}
	if len(causes) != 2 {
		t.Errorf("causes %v, want both a worker and the app", causes)
	}
}
