package deploy_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// trials returns a fleet on which v0 and v1 are proven, and the named releases have followed each other within their watches.
func trials(t *testing.T, names ...string) *servertest.Serving {
	t.Helper()
	testenv.Integration(t)
	t.Parallel()
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("v0", "v1")
	s.For(time.Minute)
	s.Release(names...)
	return s
}

// wantStates compares the states of the named deployments' releases in every region.
func wantStates(t *testing.T, s *servertest.Serving, want string) {
	t.Helper()
	for _, r := range s.Regions {
		var got []string
		for _, rel := range slices.Backward(r.FSM.View().JudgedReleases("web", r.Clock.Now())) {
			if strings.HasPrefix(rel.Deployment, "v") {
				got = append(got, string(rel.State))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("in %s, the releases are %q, want %q", r.Name, got, want)
		}
	}
}

func awaitEverywhere(t *testing.T, s *servertest.Serving, name string) {
	t.Helper()
	if !s.Until(2*time.Minute, func() bool { return s.Running(name) == 12 && len(s.FSM.View().Active()) == 0 }) {
		t.Fatalf("%d machines run %s: %q %q", s.Running(name), name, s.Events(starling.EventDeploymentReverted), s.Events(starling.EventDeploymentUnhealthy))
	}
	s.For(2 * time.Second)
}

func TestRollbackGoesBackUntilAReleaseWorks(t *testing.T) {
	for name, fault := range map[string]servertest.Fault{
		"no start": {Failed: true}, "crashes": {Crashed: true}, "unhealthy": {Ailing: true}, "only errors": {ErrorRate: 1}, "many errors": {ErrorRate: 0.3},
	} {
		t.Run(name, func(t *testing.T) {
			s := trials(t, "v2", "v3", "v4")
			wantStates(t, s, "proven proven trial trial trial")
			for _, name := range []string{"v2", "v3", "v4"} {
				s.Break(name, fault)
			}
			s.Until(time.Minute, func() bool { return len(s.Events(starling.EventDeploymentReverted)) > 1 })
			s.Reelect()
			awaitEverywhere(t, s, "v1")
			wantStates(t, s, "proven proven rejected rejected rejected")
			wantAnnounced(t, s, 0)
		})
	}
}

func TestRestoredReleaseIsProvenByANewWatch(t *testing.T) {
	s := trials(t, "v2", "v3")
	s.Break("v3", servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v2")
	wantStates(t, s, "proven proven trial rejected")
	s.For(time.Minute)
	wantStates(t, s, "proven proven proven rejected")
}

func TestWatchStartsAgainAfterAFailedCanary(t *testing.T) {
	s := trials(t, "v2")
	s.Edit(func(d *starling.DeploySpec) { d.Strategy.Bake = starling.Duration(5 * time.Minute) })
	s.Begin("v3")
	s.For(70 * time.Second)
	s.Break("v3", servertest.Fault{Failed: true})
	s.Await("v3", starling.PhaseFailed)
	s.For(50 * time.Second)
	wantStates(t, s, "proven proven trial")
	s.Faults["v2"] = onlyIn("ap", 4, servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v1")
}

func TestRollbackStopsAtTheNewestProvenRelease(t *testing.T) {
	for name, fault := range map[string]servertest.Fault{"it cannot start": {Failed: true}, "it fails later": {Ailing: true}} {
		t.Run(name, func(t *testing.T) {
			s := trials(t, "v2", "v3")
			for _, name := range []string{"v1", "v2", "v3"} {
				s.Break(name, fault)
			}
			s.For(80 * time.Second)
			wantAnnounced(t, s, 1, "out of memory", " was proven and fails too, so the cause is probably elsewhere")
			wantStates(t, s, "proven proven rejected rejected")
			newest := s.FSM.View().JudgedReleases("web", s.Clock.Now())[0]
			servertest.Contains(t, newest.GaveUp, "No further rollback")
			if n := len(s.Events(starling.EventDeploymentReverted)); n != 2 || s.Running("v0") > 0 {
				t.Errorf("%d rollbacks, and %d machines run v0", n, s.Running("v0"))
			}
		})
	}
}

func TestFailedRollbackDoesNotBringTheRejectedReleaseBack(t *testing.T) {
	s := trials(t, "v2")
	s.Faults["v1"] = onlyIn("eu", 1, servertest.Fault{Failed: true})
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	awaitEverywhere(t, s, "v1")
	servertest.WantPhase(t, s.Deployment(s.Deployment("v2").RevertedBy), starling.PhaseFailed)
	s.Break("v3", servertest.Fault{Failed: true})
	s.Begin("v3")
	s.Await("v3", starling.PhaseFailed)
	wantEverywhere(t, s, "v1")
}

func TestOnlyALaterSubmissionRepeatsARejectedCanary(t *testing.T) {
	s := trials(t)
	s.Break("v2", servertest.Fault{Failed: true})
	s.Begin("v2")
	s.Submit("earlier", "web", s.Deployment("v2").Artifact)
	if d := s.Await("earlier", starling.PhaseCancelled); d.Cause != starling.CauseRejected || !d.WaveAt.IsZero() {
		t.Errorf("%s: %s", d.Cause, d.Reason)
	}
	s.Break("v2", servertest.Fault{})
	s.Submit("later", "web", s.Deployment("v2").Artifact)
	s.Await("later", starling.PhaseSucceeded)
}

func TestDeployingARejectedReleaseBeginsAnotherTrial(t *testing.T) {
	s := trials(t, "v2")
	s.Break("v2", servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v1")
	s.Break("v2", servertest.Fault{})
	s.Submit("again", "web", s.Deployment("v2").Artifact, "us", "eu", "ap")
	awaitEverywhere(t, s, "v2")
	wantStates(t, s, "proven proven trial")
}

func TestPersonRejectsAReleaseByRollingItBack(t *testing.T) {
	s := trials(t, "v2")
	for _, step := range []struct {
		to         uint64
		runs, want string
	}{{0, "v1", "proven proven rejected"}, {3, "v2", "proven proven trial"}} {
		if _, _, err := s.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{To: step.to}, "", starling.Origin{}); err != nil {
			t.Fatal(err)
		}
		awaitEverywhere(t, s, step.runs)
		wantStates(t, s, step.want)
	}
}

func TestRollbackBesideAServerOfThePreviousLevel(t *testing.T) {
	s := trials(t, "v2", "v3")
	s.Raft.Speaks = raftfsm.MinLevel
	s.Break("v3", servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v2")
	wantStates(t, s, "proven proven trial rejected")
	if level := s.FSM.View().Level(); level != raftfsm.MinLevel {
		t.Errorf("the level is %d", level)
	}
	s.Break("v2", servertest.Fault{Crashed: true})
	s.For(70 * time.Second)
	wantStates(t, s, "proven proven rejected rejected")
	wantAnnounced(t, s, 1, "while a server runs the previous version", "starling rollback web --to 2")
}

func TestUsualErrorsDoNotRejectARestoredRelease(t *testing.T) {
	s := trials(t)
	for _, name := range []string{"v1", "v2", "v3"} {
		s.Break(name, servertest.Fault{ErrorRate: 0.2})
	}
	s.For(70 * time.Second)
	s.Release("v2", "v3")
	s.Break("v3", servertest.Fault{ErrorRate: 0.2, Crashed: true})
	s.For(80 * time.Second)
	wantStates(t, s, "proven proven proven rejected")
}

func TestNewestProvenReleaseStaysProvenWhenItIsDeployedAgain(t *testing.T) {
	s := trials(t, "v2")
	s.Submit("again", "web", s.Deployment("v1").Artifact, "us", "eu", "ap")
	awaitEverywhere(t, s, "v1")
	s.Break("v1", servertest.Fault{Ailing: true})
	wantNoRevert(t, s, "v1")
	wantStates(t, s, "proven proven trial")
	wantAnnounced(t, s, 1, "cause is probably elsewhere")
}

func TestRestartContinuesTheWatchOfARestoredRelease(t *testing.T) {
	s := trials(t)
	s.Edit(func(d *starling.DeploySpec) {
		d.Hooks.Pre, d.Hooks.SkipOnRollback = []string{"migrate"}, []string{"pre"}
	})
	s.Release("v2", "v3")
	s.Break("v3", servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v2")
	s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "restart", App: "web", Order: starling.OrderRestart, Regions: []string{"us", "eu", "ap"}})
	s.Await("restart", starling.PhaseSucceeded)
	s.Break("v2", servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v1")
}

// endAutomaticRollback lets a release crash, and ends its rollback before any machine has switched.
func endAutomaticRollback(s *servertest.Serving, name string, phase starling.Phase) {
	s.Break(name, servertest.Fault{Crashed: true})
	s.Until(time.Minute, func() bool { return s.Deployment(name).RevertedBy != "" })
	s.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: s.Deployment(name).RevertedBy, Phase: phase, Reason: "a test"})
}

func TestCancelledRollbackIsNotRepeated(t *testing.T) {
	s := trials(t, "v2")
	endAutomaticRollback(s, "v2", starling.PhaseCancelled)
	s.Begin("v3")
	s.Await("v3", starling.PhaseRollingOut)
	s.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "v3", Phase: starling.PhaseCancelled, Reason: "a test"})
	s.For(30 * time.Second)
	wantEverywhere(t, s, "v2")
	wantStates(t, s, "proven proven trial")
}

func TestRollbackThatFailsWithoutEvidenceRejectsNothing(t *testing.T) {
	s := trials(t, "v2", "v3")
	endAutomaticRollback(s, "v3", starling.PhaseFailed)
	awaitEverywhere(t, s, "v1")
	wantStates(t, s, "proven proven trial rejected")
}

func TestErrorsOfTwoUnprovenReleasesAreNoSharedOutage(t *testing.T) {
	for _, paused := range []bool{false, true} {
		t.Run(map[bool]string{false: "rolling out", true: "paused"}[paused], func(t *testing.T) {
			s := trials(t, "v2")
			s.Begin("v3")
			s.Await("v3", starling.PhaseRollingOut)
			s.Must(raftfsm.TypePause, raftfsm.Pause{ID: "v3", Paused: paused})
			s.Break("v2", servertest.Fault{ErrorRate: 1})
			s.Break("v3", servertest.Fault{ErrorRate: 1})
			awaitEverywhere(t, s, "v1")
			servertest.WantPhase(t, s.Deployment("v3"), starling.PhaseFailed)
			wantStates(t, s, "proven proven rejected")
		})
	}
}

func TestTrialContinuesAfterAPersonsRollback(t *testing.T) {
	s := trials(t, "v2", "v3")
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	if _, _, err := s.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{}, "", starling.Origin{}); err != nil {
		t.Fatal(err)
	}
	awaitEverywhere(t, s, "v1")
	wantStates(t, s, "proven proven rejected rejected")
}

func TestWhichGoalsDoubtTheRunningRelease(t *testing.T) {
	s := trials(t, "v2", "v3")
	wantSince := func(when string, want starling.Generation) {
		t.Helper()
		if g, _ := s.FSM.View().Goal("web"); g.TrialSince != want {
			t.Errorf("%s: on trial since %v, want %v", when, g.TrialSince, want)
		}
	}
	wantSince("after two releases", s.Deployment("v2").Generation)
	for _, step := range []struct {
		from string
		want starling.Generation
	}{{"v3", s.Deployment("v2").Generation}, {"v2", starling.Generation{}}} {
		s.Break(step.from, servertest.Fault{Crashed: true})
		s.Until(time.Minute, func() bool { return s.Deployment(step.from).RevertedBy != "" || s.Running("v1") > 0 })
		wantSince("in the rollback from "+step.from, step.want)
	}
}

func TestLateDecisionToRollBackIsRefused(t *testing.T) {
	submit := func(sub raftfsm.Submit) func(*servertest.Serving) {
		sub.ID, sub.App = "other", "web"
		return func(s *servertest.Serving) { s.Must(raftfsm.TypeSubmit, sub) }
	}
	for name, c := range map[string]struct {
		meanwhile func(*servertest.Serving)
		want      error
	}{
		"nothing":          {func(*servertest.Serving) {}, nil},
		"a restart":        {submit(raftfsm.Submit{Order: starling.OrderRestart}), nil},
		"a stop":           {submit(raftfsm.Submit{Order: starling.OrderStop}), starling.ErrFenced},
		"a rollback":       {submit(raftfsm.Submit{Rollback: true, Preempt: true}), starling.ErrFenced},
		"the next canary":  {func(s *servertest.Serving) { s.Begin("v3"); s.Await("v3", starling.PhaseRollingOut) }, starling.ErrFenced},
		"the next release": {func(s *servertest.Serving) { s.Release("v3") }, starling.ErrFenced},
		"a move":           {func(s *servertest.Serving) { s.Must(raftfsm.TypeAppLeave, raftfsm.AppLeave{App: "web", To: "eu"}) }, starling.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			s := trials(t, "v2")
			due := raftfsm.Revert{Deployment: "v2", Reason: "late", Release: s.Deployment("v2").Generation}
			kind, payload, _ := s.FSM.View().AnswerFailure(due, s.Clock.Now(), func(*starling.Release) error { return nil })
			sub, _ := payload.(raftfsm.Submit)
			sub.ID = "late"
			c.meanwhile(s)
			if _, err := s.Server.Replica.Propose(t.Context(), "leader", kind, sub); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestTakeoverEndsTheWatch(t *testing.T) {
	s := trials(t, "v2")
	s.For(time.Second)
	eu := s.Regions[1]
	eu.Must(raftfsm.TypeTakeover, raftfsm.Takeover{From: "us", Epoch: eu.FSM.View().NextEpoch("us")})
	s.ServingRegion = eu
	s.For(2 * time.Second)
	s.Break("v2", servertest.Fault{Crashed: true})
	wantNoRevert(t, s, "v2")
}

func TestShortOutageDoesNotFailTheSuccessorOfAnUnprovenRelease(t *testing.T) {
	s := trials(t, "v2")
	s.Begin("v3")
	s.Await("v3", starling.PhaseRollingOut)
	s.For(2 * time.Second)
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	s.Break("v3", servertest.Fault{ErrorRate: 1})
	s.For(8 * time.Second)
	clear(s.Faults)
	s.Await("v3", starling.PhaseSucceeded)
}

func TestAutomaticRollbackDoesNotGoForward(t *testing.T) {
	s := trials(t, "v2", "v3")
	s.For(time.Minute)
	s.Release("v4")
	s.Break("v2", servertest.Fault{Crashed: true})
	if _, _, err := s.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{To: 3}, "", starling.Origin{}); err != nil {
		t.Fatal(err)
	}
	awaitEverywhere(t, s, "v1")
}
