package deploy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

var allRegions = []string{"us", "eu", "ap"}

// watchedV2 returns a cluster whose second release is watched for five minutes.
func watchedV2(t *testing.T) *servertest.Serving {
	t.Helper()
	s := servertest.NewServing(t, nil, func(s *starling.Strategy) {
		s.Traffic = &starling.TrafficAnalysis{Watch: starling.Duration(5 * time.Minute)}
	})
	s.Release("v1", "v2")
	return s
}

func submitOrder(s *servertest.Serving, order starling.Order) {
	s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "next", App: "web", Order: order, Regions: allRegions})
}

func submitUnchanged(s *servertest.Serving) {
	s.Submit("next", "web", s.Deployment("v2").Artifact, allRegions...)
}

func awaitApproval(s *servertest.Serving) {
	s.Edit(func(d *starling.DeploySpec) { d.Strategy.Approval = true })
	s.Begin("next")
	s.Await("next", starling.PhaseAwaitingApproval)
}

func bakeForAnHour(d *starling.DeploySpec) {
	d.Strategy.Bake, d.Deadline = starling.Duration(time.Hour), starling.Duration(3*time.Hour)
}

func watchedUntil(t *testing.T, s *servertest.Serving) time.Time {
	t.Helper()
	list, err := s.Server.Status.AppStatuses(t.Context(), "web")
	if err != nil {
		t.Fatal(err)
	}
	return list.Apps[0].Release.WatchedUntil
}

func TestWatchOutlastsLaterDeployments(t *testing.T) {
	testenv.Slow(t)
	for name, c := range map[string]struct {
		act  func(*servertest.Serving)
		next starling.Phase // after the rollback
	}{
		"queued":            {func(s *servertest.Serving) { s.Submit("next", "web", starling.Digest{}) }, starling.PhaseQueued},
		"awaiting approval": {awaitApproval, starling.PhaseAwaitingApproval},
		"unchanged": {func(s *servertest.Serving) {
			submitUnchanged(s)
			s.Await("next", starling.PhaseSucceeded)
		}, starling.PhaseSucceeded},
		"unchanged and baking": {func(s *servertest.Serving) {
			s.Edit(bakeForAnHour)
			s.Edit(func(d *starling.DeploySpec) { d.Strategy.Traffic = nil })
			submitUnchanged(s)
			s.Await("next", starling.PhaseRollingOut)
		}, starling.PhaseCancelled},
		"restarted": {func(s *servertest.Serving) {
			submitOrder(s, starling.OrderRestart)
			s.Await("next", starling.PhaseSucceeded)
		}, starling.PhaseSucceeded},
		"reverted": {func(s *servertest.Serving) {
			s.Break("next", servertest.Fault{ErrorRate: 1})
			s.Begin("next")
			s.Await("next", starling.PhaseFailed)
		}, starling.PhaseFailed},
	} {
		for kind, fault := range map[string]servertest.Fault{"errors": {ErrorRate: 1}, "crashes": {Crashed: true}, "unhealthy": {Ailing: true}} {
			t.Run(name+", "+kind, func(t *testing.T) {
				s := watchedV2(t)
				c.act(s)
				wantNoRevert(t, s, "v2")
				want := s.Deployment("v2").WatchEnd
				if name == "reverted" { // the watch has started again
					want = want.Add(s.Deployment("next").EndedAt.Sub(s.Deployment("v2").EndedAt))
				}
				if got := watchedUntil(t, s); !got.Equal(want) {
					t.Errorf("status says that it is watched until %v", got)
				}
				s.Faults["v2"] = onlyIn("ap", 4, fault)
				if rollback := awaitRevert(t, s); rollback.RollbackOf != "v1" {
					t.Errorf("the rollback restores %s", rollback.RollbackOf)
				}
				wantEverywhere(t, s, "v1")
				s.For(5 * time.Second)
				servertest.WantPhase(t, s.Deployment("next"), c.next)
			})
		}
	}
}

func TestWhatEndsAWatch(t *testing.T) {
	for name, act := range map[string]func(*servertest.Serving){
		"another release rolls out": func(s *servertest.Serving) {
			s.Edit(bakeForAnHour)
			s.Begin("next")
			s.Await("next", starling.PhaseRollingOut)
		},
		"a stop and a start": func(s *servertest.Serving) {
			submitOrder(s, starling.OrderStop)
			s.Await("next", starling.PhaseSucceeded)
			s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "start", App: "web", Order: starling.OrderStart, Regions: allRegions})
			s.Await("start", starling.PhaseSucceeded)
		},
		"a rollback that awaits approval": func(s *servertest.Serving) {
			s.Edit(func(d *starling.DeploySpec) {
				d.Strategy.Approval, d.Strategy.Approvers = true, &starling.Approvers{Count: 1}
			})
			s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "next", App: "web", Rollback: true, Preempt: true, Regions: allRegions})
		},
		"the same release without metrics": func(s *servertest.Serving) {
			s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "next", App: "web", Artifact: s.Deployment("v2").Artifact, IgnoreMetrics: "maintenance", Regions: allRegions})
			s.Await("next", starling.PhaseSucceeded)
		},
		"the same release without a watch": func(s *servertest.Serving) {
			s.Edit(func(d *starling.DeploySpec) { d.Strategy.Traffic = nil })
			submitUnchanged(s)
			s.Await("next", starling.PhaseSucceeded)
		},
		"its time, which the same release does not extend": func(s *servertest.Serving) {
			s.For(4 * time.Minute)
			submitUnchanged(s)
			s.Await("next", starling.PhaseSucceeded)
			s.For(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := watchedV2(t)
			act(s)
			s.Break("v2", servertest.Fault{Crashed: true})
			if s.For(30 * time.Second); s.Deployment("v2").RevertedBy != "" || !watchedUntil(t, s).IsZero() {
				t.Errorf("reverted by %q, watched until %v", s.Deployment("v2").RevertedBy, watchedUntil(t, s))
			}
		})
	}
}

// A rollback must not run beside a migration, and the watch must not be lost for that.
func TestWatchPausesForTheHookOfTheNextRelease(t *testing.T) {
	s := watchedV2(t)
	s.Edit(func(d *starling.DeploySpec) { d.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"./migrate"}} })
	s.Begin("next")
	s.Await("next", starling.PhaseRollingOut)
	s.Break("v2", servertest.Fault{Crashed: true})
	s.For(30 * time.Second)
	servertest.WantPhase(t, s.Deployment("next"), starling.PhaseRollingOut)
	s.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "next", Phase: starling.PhaseCancelled, Reason: "the migration hangs"})
	if rollback := awaitRevert(t, s); rollback.RollbackOf != "v1" {
		t.Errorf("the rollback restores %s", rollback.RollbackOf)
	}
}

func TestApprovedDeploymentFollowsTheRollback(t *testing.T) {
	s := watchedV2(t)
	awaitApproval(s)
	s.Break("v2", servertest.Fault{Crashed: true})
	rollback := awaitRevert(t, s)
	servertest.Contains(t, fmt.Sprint(s.Events(starling.EventDeploymentPhase)), "it follows automatic rollback "+rollback.ID)
	s.Await("next", starling.PhaseAwaitingApproval)
	s.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: "next"})
	s.Await("next", starling.PhaseSucceeded)
	wantEverywhere(t, s, "next")
}

func TestBuildContinuesDuringTheRollback(t *testing.T) {
	for _, endsFirst := range []bool{false, true} {
		s := watchedV2(t)
		d, _, err := s.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", SHA: strings.Repeat("a", 40)})
		if err != nil {
			t.Fatal(err)
		}
		job, err := servertest.ClientOf(s.Server, servertest.USWorker).Lease(t.Context(), rpc.LeaseRequest{})
		if err != nil {
			t.Fatal(err)
		}
		digest := s.Artifact("v3")
		built, _ := s.FSM.View().Artifact(digest)
		s.Break("v2", servertest.Fault{Crashed: true})
		if !s.Until(5*time.Second, func() bool { return s.Deployment("v2").RevertedBy != "" }) {
			t.Fatal("v2 was not reverted during the build")
		}
		rollback := s.Deployment("v2").RevertedBy
		if !endsFirst {
			s.Await(rollback, starling.PhaseSucceeded)
		}
		for range 2 { // the worker may repeat it
			s.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: d.ID, Lease: job.Lease, Artifact: *built})
		}
		s.Await(rollback, starling.PhaseSucceeded)
		if end := s.Await(d.ID, starling.PhaseSucceeded); end.Attempt != 1 {
			t.Errorf("it was built %d times", end.Attempt)
		}
	}
}
