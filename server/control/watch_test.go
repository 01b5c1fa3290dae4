package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func withTenMinuteWatch(a *starling.App) {
	withTrafficAnalysis(starling.TrafficAnalysis{Watch: starling.Duration(10 * time.Minute)})(a)
}

// newWatchedWorld has a proven release d1 of web, and has just begun to watch d2.
func newWatchedWorld(t *testing.T, machines int, changes ...func(*starling.App)) *visitedWorld {
	t.Helper()
	w := newVisitedWorld(t, machines, append([]func(*starling.App){withTenMinuteWatch}, changes...)...)
	w.release("web")
	w.settle()
	return w
}

// wantDueRevert checks the reason of the one revert that is due. Without parts, none must be.
func (w *world) wantDueRevert(parts ...string) {
	w.t.Helper()
	due := w.leader.DueReverts()
	if len(due) != min(len(parts), 1) {
		w.t.Fatalf("want %q, but these reverts are due: %+v", parts, due)
	}
	for _, r := range due {
		wantText(w.t, r.Reason, parts...)
	}
}

// submitDueRevert submits the automatic rollback, as the server does.
func (w *world) submitDueRevert() string {
	w.t.Helper()
	_, payload, _ := w.view().AnswerFailure(w.leader.DueReverts()[0], w.Now, func(*starling.Release) error { return nil })
	s, ok := payload.(raftfsm.Submit)
	if !ok {
		w.t.Fatalf("no rollback, but %+v", payload)
	}
	return w.submit(s)
}

func TestAWatchRevertsAReleaseWhoseRequestsFail(t *testing.T) {
	for name, c := range map[string]struct {
		before   starling.TrafficCounts
		disabled []starling.Protection
		want     []string
	}{
		"they worked before":      {before: failingOf100(0), want: []string{"in region east"}},
		"the comparison is off":   {before: failingOf100(0), disabled: []starling.Protection{starling.ProtectionCompare}},
		"most failed before":      {before: failingOf100(50)},
		"all were refused before": {before: starling.TrafficCounts{Requests: 100, ClientErrors: 100, Refused: 100}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedWorld(t, 2, func(a *starling.App) { a.Deploy.Strategy.Disabled = c.disabled })
			w.before, w.rates["d2"] = c.before, failingOf100(100)
			w.serve(20)
			w.wantDueRevert(c.want...)
		})
	}
}

func TestADueRevertStaysUntilTheWatchEnds(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.advance(time.Second)
	w.crashed = "d2"
	w.advance(499 * time.Millisecond)
	w.wantDueRevert()
	w.advance(time.Millisecond)
	w.wantDueRevert("2 of 2 machines crashed")
	w.crashed = ""
	w.advance(time.Second)
	w.wantDueRevert("2 of 2 machines crashed")
	w.advance(10 * time.Minute)
	w.wantDueRevert()
}

func TestAWatchRemembersAnOutageOfThePreviousRelease(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.before = failingOf100(100)
	w.serve(1)
	w.before, w.also = starling.TrafficCounts{}, keepsActivating
	id := w.rollOutWeb(withTenMinuteWatch)
	w.serve(2)
	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled, Reason: "test"})
	w.also, w.crashed = nil, "d2"
	w.serve(2)
	w.wantDueRevert()
}

func TestAWatchFollowsItsReleaseThroughARestart(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.before = failingOf100(0)
	w.advance(time.Minute)
	id := w.submit(raftfsm.Submit{App: "web", Order: starling.OrderRestart})
	w.machines[0].onReport = keepsActivating
	w.rates[id] = starling.TrafficCounts{Requests: 100, Errors: 100, TimedOut: 100}
	w.serve(5)
	w.wantPhase(id, starling.PhaseRollingOut)
	w.wantDueRevert() // it warms up again
	w.machines[0].onReport = w.machines[1].onReport
	w.serve(50)
	w.wantPhase(id, starling.PhaseSucceeded)
	w.wantDueRevert("")
}

func TestAWatchContinuesWhileTheNextDeploymentAwaitsApproval(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.app("web", withTenMinuteWatch, func(a *starling.App) { a.Deploy.Strategy.Approval = true })
	w.advance(time.Minute)
	w.reach(w.deploy("web"), starling.PhaseAwaitingApproval)
	w.also = func(_ *starling.Goal, r *starling.MachineReport) {
		r.Ailing, r.Cause, r.Stability.Excused, r.Stability.Earlier.Unhealthy = true, starling.CauseCheckTimeout, 1, 1
	}
	w.serve(11)
	w.wantDueRevert("2 of 2 machines stayed unhealthy for 10s")
}

func TestAWatchCountsRegionsThatHaveReportedRecently(t *testing.T) {
	for silence, want := range map[time.Duration][]string{10*time.Second - time.Millisecond: {"1 of 2 machines crashed"}, 10 * time.Second: nil} {
		w := newWorld(t, 1)
		west := w.addRegion("west", 1)
		w.app("web", withTenMinuteWatch)
		w.release("web")
		w.release("web")
		w.settle()
		west.allMachines(failsToActivate)
		w.settle() // the next check is not due yet
		west.cutOff = true
		w.advance(silence)
		w.wantDueRevert(want...)
	}
}

func TestAFailedAutomaticRollbackMakesAnotherRevertDue(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.crashed = "d2"
	w.serve(1)
	id := w.submitDueRevert()
	w.allMachines(keepsActivating)
	w.serve(1)
	w.wantDueRevert()
	w.machines[0].onReport = failsToActivate
	w.advance(time.Minute - time.Second - time.Millisecond)
	wantText(t, w.why(id), "others are still trying it")
	w.advance(time.Millisecond)
	w.wantPhase(id, starling.PhaseFailed)
	w.serve(1)
	w.wantDueRevert("could not be restored by " + id)
}

func TestOnlyAProvenReleaseGivesABaselineWithErrors(t *testing.T) {
	w := newWatchedWorld(t, 1)
	w.reach(w.submit(raftfsm.Submit{App: "web", Order: starling.OrderRestart}), starling.PhaseSucceeded)
	for _, cause := range []starling.Cause{starling.CauseMetric, starling.CauseCrashed} {
		w.also = keepsActivating
		w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: w.rollOutWeb(withTenMinuteWatch), Phase: starling.PhaseFailed, Cause: cause, Reason: "test"})
	}
	const proven, onTrial, itsRestart, rejectedForErrors, rejectedForCrashes = "d1", "d2", "d3", "d4", "d5"
	for _, c := range []struct {
		previous string
		before   starling.TrafficCounts
		kept     bool
	}{
		{"unknown", failingOf100(100), true}, {proven, failingOf100(100), true},
		{onTrial, failingOf100(49), true}, {onTrial, failingOf100(50), false}, {itsRestart, failingOf100(50), false},
		{rejectedForErrors, failingOf100(4), true}, {rejectedForErrors, failingOf100(5), false},
		{rejectedForErrors, starling.TrafficCounts{Requests: 100, ClientErrors: 100, Refused: 100}, false},
		{rejectedForCrashes, failingOf100(49), true}, {rejectedForCrashes, failingOf100(50), false},
	} {
		report := &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Previous: c.previous, Before: c.before}}}
		got := withProvenBaseline(w.view(), report, w.Now).Releases[0].Before
		if (got.Requests > 0) != c.kept || report.Releases[0].Before.Requests == 0 {
			t.Errorf("%+v: the baseline is %+v, and the original %+v", c, got, report)
		}
	}
}

func TestAWatchIgnoresAnOutageOfAnUnprovenRelease(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.release("web")
	w.before, w.previous, w.crashed = failingOf100(100), "d2", "d3"
	w.serve(1)
	w.wantDueRevert("crashed")
}

func TestOnlyLaterRepetitionsRunAWatchedRelease(t *testing.T) {
	w := newWorld(t, 0)
	same := func(s *raftfsm.Submit) { s.Artifact = testArtifact("d1").Digest }
	first, twin := w.deploy("web"), w.deploy("web", same)
	w.skip(time.Second)
	again, other := w.deploy("web", same), w.deploy("web")
	c := &Deciding{View: w.view(), Dep: new(*w.deployment(first))}
	wantEqual(t, "without a watch", c.runsRelease(again), false)
	c.Dep.WatchEnd = w.Now
	for id, want := range map[string]bool{twin: false, again: true, other: false, "unknown": false} {
		wantEqual(t, id, c.runsRelease(id), want)
	}
}

func TestNothingIsDueOrSwitchingForAGoalWithoutRecords(t *testing.T) {
	l := newLook(t, starling.Counts{}, withTenMinuteWatch)
	wantEqual(t, "failed rollbacks", len(failedRollbacks(l.View, []*starling.Goal{l.goal})), 0)
	wantEqual(t, "switching", switching(l.View, l.goal), false)
	wantEqual(t, "excused", releaseExcused(l.View, l.goal, &rpc.CellApp{}), true)
}

func TestAReleaseWarmsUpUntilItsDeploymentHasEnded(t *testing.T) {
	l := newLook(t, starling.Counts{}, withTenMinuteWatch)
	wantEqual(t, "warming up", warmingUp(&l.Dep.Spec.Deploy, time.Time{}, l.Obs.Now), true)
}
