package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

var bakesForAMinute = starling.Strategy{Waves: []string{"1", "2", "100%"}, Bake: starling.Duration(time.Minute)}

func (w *world) wantBakeOfWave(id string, wave int, left time.Duration) {
	w.t.Helper()
	if wait, d := w.wantWaits(id, starling.WaitBake)[0], w.deployment(id); d.Wave != wave || wait.Until.Sub(w.Now) != left {
		w.t.Fatalf("wave %d bakes for another %s, want wave %d and %s", d.Wave, wait.Until.Sub(w.Now), wave, left)
	}
}

func TestEachWaveButTheLastBakesFromWhenItIsHealthy(t *testing.T) {
	w := newWorld(t, 3)
	strategy := bakesForAMinute
	strategy.ProgressDeadline = starling.Duration(45 * time.Second) // a bake is no lack of progress
	w.app("web", withStrategy(strategy))
	w.allMachines(keepsActivating)
	id := w.deploy("web")
	w.advance(10 * time.Second)
	w.allMachines(nil)
	w.advance(20 * time.Second)
	w.wantBakeOfWave(id, 0, 40*time.Second)

	w.allMachines(keepsActivating)
	w.settle()
	w.allMachines(nil)
	w.advance(59 * time.Second)
	w.wantBakeOfWave(id, 0, time.Second)
	w.advance(time.Second)
	w.wantBakeOfWave(id, 1, time.Minute)
	w.advance(time.Minute)
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestAWaveThatAddsNoMachineDoesNotBakeAgain(t *testing.T) {
	for machines, bakes := range map[int]int{1: 1, 3: 1, 10: 1, 11: 2} {
		w := newWorld(t, machines)
		w.app("web", withStrategy(starling.Strategy{Waves: []string{"1", "10%", "100%"}, Bake: starling.Duration(time.Minute)}))
		id := w.deploy("web")
		w.settle()
		for wave := range bakes {
			w.wantBakeOfWave(id, wave, time.Minute)
			w.advance(time.Minute)
		}
		wantEqual(t, "time in bakes", w.wantPhase(id, starling.PhaseSucceeded).AppTime.WindowsMS/60_000, int64(bakes))
	}
}

func TestTheMachinesOfAPromotedWaveBakeInTheNext(t *testing.T) {
	w := newWorld(t, 3)
	w.app("web", withStrategy(starling.Strategy{Waves: []string{"1", "10%", "20%", "100%"}, Bake: starling.Duration(time.Minute)}))
	id := w.deploy("web")
	w.settle()
	w.Must(raftfsm.TypePromote, raftfsm.Promote{ID: id})
	w.settle()
	w.wantBakeOfWave(id, 1, time.Minute)
	w.advance(time.Minute)
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestWhichWavesRepeatThePreviousOne(t *testing.T) {
	for name, c := range map[string]struct {
		wave    int // of three in each of two groups
		passed  starling.PassedWave
		counts  starling.Counts
		repeats bool
	}{
		"the same machine":               {1, starling.PassedWave{Wave: 0, Healthy: 1}, starling.Counts{Due: 1, Healthy: 1}, true},
		"an added machine that failed":   {1, starling.PassedWave{Wave: 0, Healthy: 1}, starling.Counts{Due: 2, Healthy: 1, Failed: 1}, false},
		"a machine that leaves the app":  {1, starling.PassedWave{Wave: 0, Healthy: 1}, starling.Counts{Due: 1, Healthy: 1, Leaving: starling.Leaving{Due: 1}}, false},
		"after a promoted wave":          {2, starling.PassedWave{Wave: 0, Healthy: 1}, starling.Counts{Due: 1, Healthy: 1}, false},
		"the first machine of the group": {3, starling.PassedWave{Wave: 2, Healthy: 5}, starling.Counts{Due: 1, Healthy: 1}, false},
	} {
		d := &starling.Deployment{Wave: c.wave, PassedWaves: []starling.PassedWave{c.passed}, Regions: []starling.Placing{{Name: "east"}, {Name: "west"}}}
		d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"1", "10%", "100%"}, Regions: [][]string{{"east"}, {"west"}}}
		wantEqual(t, name, repeatsWave(d, &c.counts), c.repeats)
	}
}

func TestDeploymentsBakeIndependently(t *testing.T) {
	w := newWorld(t, 3)
	w.app("web", withStrategy(bakesForAMinute))
	w.app("api", withStrategy(bakesForAMinute))
	web := w.deploy("web")
	w.advance(20 * time.Second)
	api := w.deploy("api")
	w.settle()
	w.wantBakeOfWave(web, 0, 40*time.Second)
	w.wantBakeOfWave(api, 0, time.Minute)
}

func TestTheProgressDeadlineCountsFromTheLastProgress(t *testing.T) {
	for phase, slow := range map[starling.Phase]behaviour{starling.PhaseStaging: keepsFetching, starling.PhaseRollingOut: keepsActivating} {
		t.Run(string(phase), func(t *testing.T) {
			w := newWorld(t, 2)
			w.app("web", withStrategy(starling.Strategy{ProgressDeadline: starling.Duration(3 * time.Second)}))
			w.allMachines(slow)
			id := w.deploy("web")
			w.advance(2 * time.Second)
			w.machines[0].onReport = nil
			w.advance(2 * time.Second)
			w.pauseDeployment(id)
			w.advance(2 * time.Second)
			w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id})
			w.advance(2 * time.Second)
			w.wantPhase(id, phase)
			w.advance(time.Second)
			wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "no machine made progress for 3s", "1 of 2 machines")
		})
	}
}

func TestAFreezeIsNoLackOfProgress(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{ProgressDeadline: starling.Duration(time.Minute)}), frozenUntil("03:10"))
	id := w.deploy("web")
	w.advance(10 * time.Minute)
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestMetricsAreMeasuredOnceAWaveIsHealthyAndPassOnceItHasBaked(t *testing.T) {
	w := newWorld(t, 2)
	w.app("web", withStrategy(starling.Strategy{Waves: []string{"1", "100%"}, Bake: starling.Duration(3 * time.Minute), Metrics: map[string]starling.Metric{
		"errors": {Source: "main", Query: "errors{$machines}", Max: new(1.0), Window: starling.Duration(time.Minute), Delay: new(starling.Duration(0))},
	}}))
	w.allMachines(keepsActivating)
	id := w.deploy("web")
	after := func(d time.Duration, value float64, want starling.VerdictState) {
		t.Helper()
		w.advance(d)
		for _, q := range w.leader.Questions() {
			w.Must(raftfsm.TypeJudge, raftfsm.Judge{ID: id, Verdict: q.Judge(&Reading{New: []starling.Sample{{Value: value}}}, w.Now)})
		}
		if v, _ := w.deployment(id).Verdict("errors"); v.State != want {
			t.Fatalf("%+v, want %q", v, want)
		}
	}
	after(time.Second, 0, "")
	w.allMachines(nil)
	after(0, 0, starling.VerdictMeasuring)
	after(time.Minute, 0, starling.VerdictGood)
	after(2*time.Minute, 0, starling.VerdictPassed)
	after(0, 0, starling.VerdictMeasuring)
	after(time.Minute, 0, starling.VerdictPassed) // the last wave has no bake
	w.settle()
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestARegionThatTheGateDidNotAwaitJoinsInAnyPhase(t *testing.T) {
	for phase, slow := range map[starling.Phase]behaviour{starling.PhaseStaging: keepsFetching, starling.PhaseAwaitingApproval: nil, starling.PhaseRollingOut: keepsActivating} {
		w := newWorld(t, 1)
		west := w.addRegion("west", 1)
		w.app("web", withStrategy(starling.Strategy{Gate: starling.GateEach, Approval: slow == nil}))
		west.onCache, w.machines[0].onReport = holdsOneChunk, slow
		id := w.reach(w.deploy("web"), phase).ID
		west.onCache = nil
		w.settle()
		if regions := w.wantPhase(id, phase).Regions; !regions[1].Placed {
			t.Errorf("%s: %+v", phase, regions)
		}
	}
}

func TestAFailedMetricEndsTheRollout(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{Metrics: map[string]starling.Metric{"errors": {Source: "main", Query: "errors{$machines}", Max: new(1.0), Failures: 1}}}))
	id := w.deploy("web")
	w.advance(10 * time.Minute)
	for _, q := range w.leader.Questions() {
		w.Must(raftfsm.TypeJudge, raftfsm.Judge{ID: id, Verdict: q.Judge(&Reading{New: []starling.Sample{{Value: 2}}}, w.Now)})
	}
	w.round()
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "metric errors", "2 is above 1")
}

func TestTimersHoldForOnePhaseAndWave(t *testing.T) {
	l := newLook(t, switchedOf(1, 1), withCanaryBake(0))
	l.now().step()
	baked := func() bool { return timersOf(l.Dep, l.decider.timers).baked }
	wantEqual(t, "in the same step", baked(), true)
	l.Dep.Wave = 1
	wantEqual(t, "in the next wave", baked(), false)
	l.Dep.Wave, l.Dep.Phase = 0, starling.PhaseQueued
	wantEqual(t, "in another phase", baked(), false)
}

func TestTheLastStepHasNoSuccessorAndSelectsAllMachines(t *testing.T) {
	l := newLook(t, switchedOf(1, 1), withCanaryBake(0))
	wantEqual(t, "the first of two waves", l.now().lastStep(), false)
	l.Dep.Wave = 1
	c := l.now()
	c.endStep()
	wantEqual(t, "a success begins a trial", c.out[0].Payload.(raftfsm.Advance).Trial, true)
	l.goal.Cutoff /= 2
	c = l.now()
	c.endStep()
	wantEqual(t, "the wave that selects the rest", c.out[0].Payload.(raftfsm.Wave).Wave, 1)
	l.goal = nil
	wantEqual(t, "without a goal", l.now().lastStep(), true)
	wantEqual(t, "done without a machine", newLook(t, starling.Counts{}).machinesDone(), false)
}

func TestEachPhaseRecordsPlacedRegionsAndMissingTargets(t *testing.T) {
	for _, phase := range []starling.Phase{starling.PhaseReplicating, starling.PhaseStaging, starling.PhaseAwaitingApproval, starling.PhaseRollingOut} {
		l := newLook(t, starling.Counts{}).reports(func(r *Report) { r.Placing.Placed = true })
		l.Dep.Phase, l.Dep.Regions[0].Placed = phase, false
		wantEqual(t, string(phase)+" places", l.proposes(0, raftfsm.TypePlaced), true)
		wantEqual(t, string(phase)+" fails", l.proposes(10*time.Second, raftfsm.TypeFinish), phase != starling.PhaseAwaitingApproval)
	}
}

func TestBakesAndStartingMachinesAreNoLackOfProgress(t *testing.T) {
	for name, c := range map[string]struct {
		healthy, starting int
		fails             bool
	}{"baking": {healthy: 1}, "starting": {starting: 1}, "neither": {fails: true}} {
		l := newLook(t, switchedOf(c.healthy, 1), withCanaryBake(time.Hour)).reports(func(r *Report) { r.Stability.Starting = c.starting })
		l.Dep.Spec.Deploy.Strategy.ProgressDeadline = starling.Duration(time.Minute)
		l.now().step()
		wantEqual(t, name, l.proposes(time.Minute, raftfsm.TypeFinish), c.fails)
	}
}

func TestAnalysesBeginOnceAllMachinesAndRegionsAreDone(t *testing.T) {
	for name, analysis := range map[string]func(*starling.App){"metric": withErrorMetric(nil), "traffic": withTrafficAnalysis(starling.TrafficAnalysis{})} {
		wantEqual(t, name+", one of two", newLook(t, switchedOf(1, 2), analysis).proposes(0, raftfsm.TypeJudge), false)
		l := newLook(t, switchedOf(2, 2), analysis)
		wantEqual(t, name+", both", l.proposes(0, raftfsm.TypeJudge), true)
		l.Dep.Spec.Deploy.Strategy.Gate, l.Dep.Regions = starling.GateEach, append(l.Dep.Regions, starling.Placing{Name: "west"})
		l.Obs.Reports["web"]["west"] = Report{At: l.Obs.Now}
		wantEqual(t, name+", west lacks the artifact", l.proposes(0, raftfsm.TypeJudge), false)
	}
}
