package deploy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func watchOneMinute(s *starling.Strategy) {
	s.Traffic = &starling.TrafficAnalysis{Watch: starling.Duration(time.Minute)}
}

func onlyIn(region string, machines int, f servertest.Fault) func(string, string) servertest.Fault {
	return func(in, machine string) servertest.Fault {
		if in == region && machine < fmt.Sprint("m", machines) {
			return f
		}
		return servertest.Fault{}
	}
}

func wantNoRevert(t *testing.T, s *servertest.Serving, name string) {
	t.Helper()
	if s.For(30 * time.Second); s.Running(name) != 12 || s.Deployment(name).RevertedBy != "" {
		t.Fatalf("%s was reverted: %q", name, s.Events(starling.EventDeploymentReverted))
	}
}

func awaitRevert(t *testing.T, s *servertest.Serving) *starling.Deployment {
	t.Helper()
	const name = "v2"
	from := s.Clock.Now()
	if !s.Until(30*time.Second, func() bool { return s.Deployment(name).RevertedBy != "" }) {
		t.Fatalf("%s was not reverted: %q", name, s.Events(starling.EventDeploymentUnhealthy))
	}
	t.Log("reverted after", s.Clock.Now().Sub(from))
	return s.Await(s.Deployment(name).RevertedBy, starling.PhaseSucceeded)
}

func TestWatchReverts(t *testing.T) {
	testenv.Slow(t)
	for reason, fault := range map[string]servertest.Fault{
		"in region ap, nearly every request fails": {ErrorRate: 1},
		"in region ap, errors have risen":          {ErrorRate: 0.1},
		"4 of 12 machines crashed":                 {Crashed: true},
		"0% allowed: m0: out of memory":            {Failed: true},
		"stayed unhealthy for 10s":                 {Ailing: true},
	} {
		for _, election := range []bool{false, true} {
			t.Run(fmt.Sprint(reason, election), func(t *testing.T) {
				s := servertest.NewServing(t, nil, watchOneMinute)
				s.Release("v0", "v1")
				s.For(time.Minute)
				s.Release("v2")
				s.Edit(func(d *starling.DeploySpec) {
					d.Strategy.Approval, d.Strategy.Approvers = true, &starling.Approvers{Count: 2}
					d.Strategy.Freeze = []starling.Freeze{{Name: "always", From: "00:00", To: "24:00"}}
				})
				s.Must(raftfsm.TypeAuditEnable, starling.AuditRetention{})
				if s.For(10 * time.Second); election {
					s.Reelect()
					s.Regions[2].Reelect()
				}
				s.Faults["v2"] = onlyIn("ap", 4, fault)
				rollback := awaitRevert(t, s)
				wantEverywhere(t, s, "v1")
				servertest.Contains(t, rollback.Rollback.Reason, reason)
				servertest.Contains(t, servertest.Text(t, slices.Collect(s.FSM.View().AuditWaiting())), "automatic rollback "+rollback.ID, reason)
				servertest.Contains(t, s.Regions[1].Deployment("v2").RevertedBy, rollback.ID)
				wantAnnounced(t, s, 0)
				s.Break("v1", fault)
				wantNoRevert(t, s, "v1")
			})
		}
	}
}

func TestWatchToleratesMaxFailedAndShortAilments(t *testing.T) {
	s := secondRollout(t, func(s *starling.Strategy) { watchOneMinute(s); s.MaxFailed = "25%" })
	s.Await("v2", starling.PhaseSucceeded)
	for range 2 {
		s.Break("v2", servertest.Fault{Ailing: true})
		s.For(8 * time.Second)
		delete(s.Faults, "v2")
		s.For(time.Second)
	}
	s.Regions[2].Cut = true
	s.Faults["v2"] = onlyIn("us", 3, servertest.Fault{Crashed: true, Ailing: true})
	wantNoRevert(t, s, "v2")
	s.Faults["v2"] = onlyIn("us", 4, servertest.Fault{Crashed: true})
	awaitRevert(t, s)
}

func TestWatchToleratesTimeoutsOnlyDuringWarmUp(t *testing.T) {
	for _, fault := range []servertest.Fault{
		{Ailing: true, Reason: starling.HealthTimeoutText}, {Ailing: true, Reason: "reworded", Cause: starling.CauseCheckTimeout},
	} {
		s := secondRollout(t, watchOneMinute)
		s.Await("v2", starling.PhaseSucceeded)
		s.Break("v2", fault)
		s.For(5 * time.Second)
		if got := s.Term.State.AllAilments(s.FSM.View(), s.Clock.Now()); len(got) == 0 || got[0].Rollback != "" {
			t.Errorf("during the warm-up: %+v", got)
		}
		wantNoRevert(t, s, "v2")
		awaitRevert(t, s)
	}
}

func TestWatchNeedsNoProxy(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.NoTraffic = true
	s.Edit(func(d *starling.DeploySpec) { d.Switch, d.Proxy = "", nil })
	s.Release("v1", "v2")
	if verdicts := s.Deployment("v2").Verdicts; len(verdicts) > 0 {
		t.Errorf("the waves waited for requests: %+v", verdicts)
	}
	s.Break("v2", servertest.Fault{Ailing: true})
	awaitRevert(t, s)
}

func TestWatchIgnoresAMachineThatWasLeftBehind(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("v1")
	s.Faults["v2"] = onlyIn("eu", 1, servertest.Fault{Failed: true, Machine: starling.FaultPreviousRelease})
	s.Release("v2")
	wantNoRevert(t, s, "v2")
	s.Faults["v2"] = onlyIn("eu", 1, servertest.Fault{Failed: true})
	awaitRevert(t, s)
}

func TestWatchEndsAndWritesNothing(t *testing.T) {
	s := secondRollout(t, watchOneMinute)
	d := s.Await("v2", starling.PhaseSucceeded)
	s.For(2 * time.Second)
	from := s.Raft.Index
	if s.For(58 * time.Second); s.Raft.Index != from || !d.WatchedUntil().Equal(s.Clock.Now()) {
		t.Errorf("%d log entries, watched until %v", s.Raft.Index-from, d.WatchedUntil())
	}
	s.Reelect()
	s.Break("v2", servertest.Fault{Crashed: true})
	wantNoRevert(t, s, "v2")
	s.For(30 * time.Second)
	if eu := s.Regions[1]; len(eu.Term.State.ReportsFor(eu.FSM.View(), "us", eu.Term.Now()))+len(s.Term.State.HomeReports.Of("web")) > 0 {
		t.Error("reports continue after the watch")
	}
}

func TestWatchNeedsADifferentRunningRelease(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("first")
	s.Submit("same", "web", s.Deployment("first").Artifact)
	s.Await("same", starling.PhaseSucceeded)
	s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "stop", App: "web", Order: starling.OrderStop})
	s.Release("after-stop")
	for _, id := range []string{"first", "same", "stop", "after-stop"} {
		if !s.Await(id, starling.PhaseSucceeded).WatchedUntil().IsZero() {
			t.Errorf("%s is watched", id)
		}
	}
}

func TestWatchReportsARefusedRollback(t *testing.T) {
	for reason, cached := range map[string]bool{"the files of release 1 are gone": false, "requires provenance": true} {
		s := servertest.NewServing(t, func(c *server.Config) {
			c.Probe = func(context.Context, []string, starling.Digest) (bool, error) { return cached, nil }
		}, watchOneMinute)
		s.Edit(func(d *starling.DeploySpec) { d.Targets = "region == us" })
		s.Release("v1", "v2")
		s.Edit(func(d *starling.DeploySpec) { d.Provenance = &starling.ProvenanceDemand{Required: true} })
		s.Break("v2", servertest.Fault{Failed: true})
		wantNoRevert(t, s, "v2")
		wantAnnounced(t, s, 1, "out of memory", "rollback was refused", reason)
	}
}

func TestWatchDoesNotRestoreAnOutage(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("v1")
	s.Break("v1", servertest.Fault{ErrorRate: 1})
	s.For(30 * time.Second)
	s.Release("v2")
	s.Break("v2", servertest.Fault{Crashed: true})
	wantNoRevert(t, s, "v2")
}

func TestFailedBuildKeepsTheWatchAndHistoryNamesTheRevert(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("v1", "v2")
	d, _, err := s.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", SHA: strings.Repeat("a", 40)})
	if err != nil {
		t.Fatal(err)
	}
	worker := servertest.ClientOf(s.Server, servertest.USWorker)
	job, err := worker.Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if err := worker.Fail(t.Context(), d.ID, rpc.FailRequest{Lease: job.Lease, Reason: "syntax error"}); err != nil {
		t.Fatal(err)
	}
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	if !s.Until(time.Minute, func() bool { return s.Deployment("v2").RevertedBy != "" }) {
		t.Fatal("v2 was not reverted")
	}
	history, err := s.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 3})
	if err != nil || history[2].ID != "v2" || history[2].RevertedBy != history[0].ID {
		t.Errorf("history: %+v, %v", history, err)
	}
}

func TestCrashesFailAnAnalysedRollout(t *testing.T) {
	for crashes, want := range map[int]starling.Phase{3: starling.PhaseSucceeded, 4: starling.PhaseFailed} {
		s := secondRollout(t, func(s *starling.Strategy) { s.Traffic, s.MaxFailed = &starling.TrafficAnalysis{}, "25%" })
		s.Faults["v2"] = onlyIn("eu", crashes, servertest.Fault{Crashed: true})
		if d := s.Await("v2", want); want == starling.PhaseFailed {
			servertest.Contains(t, d.Reason, "4 of 12 machines crashed")
			wantEverywhere(t, s, "v1")
		}
	}
}
