package status_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAnAilmentKeepsItsBeginningThroughAnElection(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", nil)
	term := b.Elect()
	b.Submit("d-1", "web", b.Artifact("v1"))
	b.RollOut(term, "d-1", "m0", "m1")
	g, _ := b.FSM.View().Goal("web")
	report := func(m0, m1 time.Time) time.Time {
		t.Helper()
		b.Say(term,
			starling.MachineReport{Node: "m0", App: "web", Generation: g.Generation, State: starling.MachineActivating, Ailing: true, Reason: "HTTP 503", UnhealthySince: m0},
			starling.MachineReport{Node: "m1", App: "web", Generation: g.Generation, State: starling.MachineFailed, Reason: "exit 1", UnhealthySince: m1})
		all := b.Server.Status.Ailments()
		if len(all) != 1 {
			t.Fatalf("%+v", all)
		}
		return all[0].Since
	}
	want := func(when string, got, want time.Time) {
		t.Helper()
		if !got.Equal(want) {
			t.Errorf("%s: since %v, want %v", when, got, want)
		}
	}
	elect := func() {
		b.Clock.Advance(time.Hour)
		term = b.Elect()
	}
	b.Clock.Advance(time.Hour)
	began := b.Clock.Now()
	want("a machine's clock is behind", report(began, began.Add(-24*time.Hour)), began)

	elect()
	want("after an election", report(began.Add(time.Minute), began), began)
	b.Clock.Advance(time.Hour)
	want("later in that term", report(began.Add(time.Minute), began), began)

	elect()
	ahead := b.Clock.Now().Add(time.Hour)
	want("the machines' clocks are ahead", report(ahead, ahead), b.Clock.Now())
	elect()
	want("agents of 0.7.0", report(time.Time{}, time.Time{}), b.Clock.Now())
}
