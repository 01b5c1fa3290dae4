package deploy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func wantAnnounced(t *testing.T, s *servertest.Serving, n int, parts ...string) {
	t.Helper()
	events := s.Events(starling.EventDeploymentUnhealthy)
	if len(events) != n {
		t.Fatalf("announced %q, want %d", events, n)
	}
	servertest.Contains(t, strings.Join(events, "\n"), parts...)
}

func TestUnhealthyRequestsAreReportedOnceAndClear(t *testing.T) {
	s := secondRollout(t, unchanged)
	s.Await("v2", starling.PhaseSucceeded)
	run := func(rate float64, wantChanges int) {
		t.Helper()
		s.Faults["v2"] = onlyIn("eu", 4, servertest.Fault{ErrorRate: rate})
		changes, last := 0, len(s.Server.Status.Ailments())
		s.Until(2*time.Minute, func() bool {
			if n := len(s.Server.Status.Ailments()); n != last {
				changes, last = changes+1, n
			}
			return false
		})
		if changes != wantChanges {
			t.Fatalf("at the error rate %v the state changed %d times, want %d", rate, changes, wantChanges)
		}
	}
	run(0.04, 0)
	run(0.06, 1)
	servertest.Contains(t, s.Server.Status.Ailments()[0].Rollback, "starling rollback web --to 1")
	s.Reelect()
	s.For(time.Second)
	run(0.04, 0)
	run(0, 1)
	run(0.2, 1)
	wantAnnounced(t, s, 1, "4 of 4 machines in region eu", "requests failed", "`starling rollback web --to 1`")

	s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "restart", App: "web", Order: starling.OrderRestart, Regions: []string{"eu", "ap"}})
	s.Await("restart", starling.PhaseSucceeded)
	s.For(time.Second)
	run(0.2, 0)
	wantAnnounced(t, s, 2)

	s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "back", App: "web", Rollback: true, Preempt: true, Regions: []string{"eu", "ap"}})
	s.Await("back", starling.PhaseSucceeded)
	if s.For(time.Second); len(s.Server.Status.Ailments()) > 0 {
		t.Error("the restored release is unhealthy")
	}
}

func TestFailingRequestsMakeTheAppUnhealthy(t *testing.T) {
	s := secondRollout(t, unchanged)
	s.Await("v2", starling.PhaseSucceeded)
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	s.For(30 * time.Second)
	list, err := s.Server.Status.AppStatuses(t.Context(), "web")
	if err != nil || list.Apps[0].Condition != starling.ConditionAiling {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestUnhealthyWithoutTheTrafficBlock(t *testing.T) {
	s := servertest.NewServing(t, nil, func(s *starling.Strategy) { s.Traffic = nil })
	s.Release("v1")
	s.Break("v1", servertest.Fault{ErrorRate: 1})
	if s.For(30 * time.Second); len(s.Server.Status.Ailments()) > 0 {
		t.Error("failed requests count without the traffic block")
	}
	s.Break("v1", servertest.Fault{Ailing: true})
	s.For(30 * time.Second)
	wantAnnounced(t, s, 1, "out of memory")
	if text := s.Events(starling.EventDeploymentUnhealthy)[0] + s.Server.Status.Ailments()[0].Rollback; strings.Contains(text, "rollback") {
		t.Errorf("there is no earlier release: %s", text)
	}
}

func TestRolloutShowsFailingRequests(t *testing.T) {
	s := secondRollout(t, func(s *starling.Strategy) { s.Bake = starling.Duration(5 * time.Minute) })
	s.For(20 * time.Second)
	s.Must(raftfsm.TypeIgnoreMetrics, raftfsm.IgnoreMetrics{ID: "v2", Reason: "a test"})
	s.Break("v2", servertest.Fault{ErrorRate: 0.25})
	s.For(30 * time.Second)
	servertest.Contains(t, servertest.Text(t, s.Server.Status.Ailments()), "requests to v2 failed")
	s.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "v2", Phase: starling.PhaseFailed, Reason: "a test"})
	if s.For(5 * time.Second); len(s.Server.Status.Ailments()) > 0 {
		t.Errorf("after the revert: %+v", s.Server.Status.Ailments())
	}
}

func TestNoAdviceToRollAHotfixBackToTheOutage(t *testing.T) {
	for _, outage := range []servertest.Fault{
		{ErrorRate: 1}, {Ailing: true, Reason: starling.StillRunningText + "it crashes"}, {Ailing: true, Reason: "reworded", Previous: true},
	} {
		s := secondRollout(t, watchOneMinute)
		outage.Stays = true
		s.Break("v1", outage)
		s.For(20 * time.Second)
		got := s.Term.State.AllAilments(s.FSM.View(), s.Clock.Now())
		if len(got) == 0 || slices.ContainsFunc(got, func(a starling.Ailment) bool { return a.Deployment != "v1" || a.Rollback != "" }) {
			t.Errorf("%+v: %+v", outage, got)
		}
	}
}
