package status_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/status"
)

func TestReleasesHistoryAndRollbacksHaveThePresentState(t *testing.T) {
	s := servertest.NewServing(t, nil, func(s *starling.Strategy) {
		s.Traffic = &starling.TrafficAnalysis{Watch: starling.Duration(time.Minute)}
	})
	want := func(states string) {
		t.Helper()
		history, err := s.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 10})
		if err != nil {
			t.Fatal(err)
		}
		ready, err := s.Server.Status.Readiness(t.Context(), "web")
		if err != nil {
			t.Fatal(err)
		}
		var got []starling.ReleaseState
		for i, rel := range s.Server.Status.Releases("web") {
			got = append(got, rel.State)
			e := history[i]
			if ready[i].Trial != rel.Trial || e.State != rel.State || (e.Rejection != "") != (rel.State == starling.ReleaseRejected) {
				t.Errorf("release %+v, with readiness %+v, in the history %s %q", rel.Trial, ready[i].Trial, e.State, e.Rejection)
			}
		}
		if fmt.Sprint(got) != states {
			t.Fatalf("states %v, want %s", got, states)
		}
	}
	s.Release("v1")
	s.For(61 * time.Second)
	s.Release("v2")
	want("[trial proven]")
	if p, err := s.Server.Deploy.RollbackPlan(t.Context(), "web", starling.RollbackOptions{}); err != nil || p.RestoredState != starling.ReleaseProven || len(p.Warnings) > 0 {
		t.Errorf("plan %+v, %v", p, err)
	}

	s.Break("v2", servertest.Fault{Crashed: true})
	if !s.Until(time.Minute, func() bool { return len(s.Server.Status.Releases("web")) == 3 }) {
		t.Fatal("v2 was not rolled back")
	}
	want("[proven rejected proven]")
	rejected := s.Server.Status.Releases("web")[1]
	to, warning := starling.RollbackOptions{To: rejected.Generation.Number()}, "was rejected: "+rejected.Rejection
	p, err := s.Server.Deploy.RollbackPlan(t.Context(), "web", to)
	if err != nil || p.RestoredState != starling.ReleaseRejected || !strings.Contains(fmt.Sprint(p.Warnings), warning) {
		t.Errorf("plan %+v, %v", p, err)
	}
	d, _, err := s.Server.Deploy.Rollback(t.Context(), "ann", "web", to, "", starling.Origin{})
	if err != nil || d.RestoredState != starling.ReleaseRejected || !strings.Contains(fmt.Sprint(d.Warnings), warning) {
		t.Fatalf("rollback %+v, %v", d, err)
	}
	if stored := s.Deployment(d.ID); stored.RestoredState != "" || len(stored.Warnings) > 0 {
		t.Errorf("recorded: %+v", stored)
	}
}

func TestStatusAndWhySayThatAutomaticRollbacksHaveStopped(t *testing.T) {
	const reason = "the proven release fails too"
	b := servertest.OneRegion(t, 1)
	b.App("web", nil)
	term := b.Elect()
	for _, id := range []string{"d1", "d2"} {
		b.Submit(id, "web", b.Artifact(id))
		b.RollOut(term, id, "m0")
	}
	want := func(id string, stopped, advised bool) {
		t.Helper()
		b.Clock.Advance(status.CountsFor)
		b.Look(term)
		all, err := b.Server.Status.AppStatuses(t.Context(), "web")
		if err != nil {
			t.Fatal(err)
		}
		w, err := b.Server.Status.Why(t.Context(), id, "", "")
		if err != nil {
			t.Fatal(err)
		}
		answer := strings.Join(w.Answer, " ")
		if (all.Apps[0].GaveUp == reason) != stopped || strings.Contains(answer, reason) != stopped || strings.Contains(answer, "To roll back") != advised {
			t.Errorf("status %q, why %q", all.Apps[0].GaveUp, answer)
		}
	}
	b.Say(term, starling.MachineReport{Node: "m0", App: "web", State: starling.MachineActivating, Ailing: true, Reason: "crashed"})
	want("d2", false, true)
	newest, _ := b.FSM.View().Release("web")
	newest.Trial = starling.Trial{State: starling.ReleaseProven, GaveUp: reason}
	want("d2", true, false)
	b.Report(term, "web", starling.MachineHealthy, "m0")
	want("d2", false, false)

	back, _, err := b.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
	if err != nil {
		t.Fatal(err)
	}
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: back.ID, Phase: starling.PhaseFailed, Reason: "it does not start"})
	want(back.ID, true, false)
}
