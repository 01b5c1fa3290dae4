package control

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestFailingRequestsCountTheAffectedMachines(t *testing.T) {
	w := newWatchedWorld(t, 3)
	w.rates["d2"] = failingOf100(100)
	for _, when := range []string{"settled", "in a rollout"} {
		if w.settle(); w.onlyAilment().Machines != 3 {
			t.Errorf("%s: %+v", when, w.onlyAilment())
		}
		reports := w.machines[0].onReport
		w.machines[0].onReport = func(g *starling.Goal, r *starling.MachineReport) {
			reports(g, r)
			r.Traffic.Releases[0].Recent = failingOf100(0)
		}
		if w.settle(); w.onlyAilment().Machines != 2 {
			t.Errorf("%s, with one unaffected: %+v", when, w.onlyAilment())
		}
		if w.machines[0].onReport, w.also = reports, keepsActivating; when == "settled" {
			w.rollOutWeb(withTenMinuteWatch)
			wantText(t, w.onlyAilment().Samples[0].Reason, "300 of 300 requests to d2 failed")
		}
	}
}

func TestARollbackIsComparedWithTheTrafficBeforeTheFailure(t *testing.T) {
	for rollback, want := range map[bool]string{true: "before this release: 1 of 100", false: "before this release: 90 of 100"} {
		w := newWatchedWorld(t, 1)
		w.before, w.rates["d2"] = failingOf100(1), failingOf100(90)
		w.settle()
		w.onlyAilment()
		s := raftfsm.Submit{App: "web", Rollback: rollback}
		w.reach(w.submit(s), starling.PhaseSucceeded)
		w.before, w.rates["d3"] = failingOf100(90), failingOf100(90)
		w.settle()
		wantText(t, w.onlyAilment().Samples[0].Reason, want)
	}
}

func TestFailingRequestsCountAtLeastOneMachine(t *testing.T) {
	report := &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Machines: 2, Unaffected: 2, Recent: failingOf100(100)}}}
	wantEqual(t, "machines", failingInRollout(report, "east").Machines, 1)
}
