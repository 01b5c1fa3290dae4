package deploy_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// secondRollout returns a cluster in which v1 has succeeded and v2, with a changed strategy, is submitted.
func secondRollout(t *testing.T, change func(*starling.Strategy)) *servertest.Serving {
	t.Helper()
	s := servertest.NewServing(t, nil, unchanged)
	s.Release("v1")
	s.Edit(func(d *starling.DeploySpec) { change(&d.Strategy) })
	s.Begin("v2")
	return s
}

func unchanged(*starling.Strategy) {}

func waitForTraffic(s *starling.Strategy) {
	s.Traffic = &starling.TrafficAnalysis{LowTraffic: starling.LowTrafficWait}
}

func bakeOneMinute(s *starling.Strategy) { s.Bake = starling.Duration(time.Minute) }

func wantVerdict(t *testing.T, d *starling.Deployment, wave int, state starling.VerdictState, parts ...string) {
	t.Helper()
	v, _ := d.Verdict(starling.TrafficMetric)
	if d.Wave != wave || v.State != state {
		t.Fatalf("wave %d has %+v, want wave %d %s", d.Wave, d.Verdicts, wave, state)
	}
	servertest.Contains(t, v.Reason, parts...)
	if text := (&starling.MetricVerdict{Reason: v.Reason}).EffectiveCause(); v.Cause != text {
		t.Errorf("the verdict has the code %q, but its reason %q gives %q", v.Cause, v.Reason, text)
	}
}

func wantEverywhere(t *testing.T, s *servertest.Serving, name string) {
	t.Helper()
	if !s.Until(5*time.Second, func() bool { return s.Running(name) == 12 }) {
		t.Fatalf("%d of 12 machines run %s", s.Running(name), name)
	}
}

func TestTrafficPassesWithTheSameLogAtAnyRate(t *testing.T) {
	entries := map[uint64]bool{}
	for _, requests := range []int64{1000, 1_000_000} {
		s := secondRollout(t, unchanged)
		s.Requests = requests
		from := s.Raft.Index
		d := s.Await("v2", starling.PhaseSucceeded)
		wantVerdict(t, d, 1, starling.VerdictPassed)
		if own := d.Timings.RolloutMS - d.AppTime.Windows.WindowsMS; own < 0 || own > 4000 { // four ticks for each wave
			t.Errorf("%d ms of the rollout's %d ms count as the app's time", d.AppTime.Windows.WindowsMS, d.Timings.RolloutMS)
		}
		entries[s.Raft.Index-from] = true
	}
	if len(entries) != 1 {
		t.Errorf("log entries differ: %v", entries)
	}
}

func TestTrafficFailsTheFirstWave(t *testing.T) {
	for _, rate := range []float64{1, 0.05} {
		for _, election := range []bool{false, true} {
			s := secondRollout(t, unchanged)
			s.Faults["v2"] = onlyIn("eu", 4, servertest.Fault{ErrorRate: rate})
			s.Await("v2", starling.PhaseRollingOut)
			if s.For(time.Second); election {
				s.Reelect()
				s.Regions[1].Reelect()
			}
			wantVerdict(t, s.Await("v2", starling.PhaseFailed), 0, starling.VerdictFailed, "region eu")
			wantEverywhere(t, s, "v1")
		}
	}
}

func TestTrafficWithoutData(t *testing.T) {
	for reason, silence := range map[string]func(*servertest.Serving){
		"too little traffic": func(s *servertest.Serving) { s.Requests = 0 },
		"no data from":       func(s *servertest.Serving) { s.NoTraffic = true },
	} {
		s := secondRollout(t, unchanged)
		silence(s)
		wantVerdict(t, s.Await("v2", starling.PhaseSucceeded), 1, starling.VerdictSkipped, reason)

		s = secondRollout(t, waitForTraffic)
		silence(s)
		s.For(2 * time.Minute)
		wantVerdict(t, s.Deployment("v2"), 0, starling.VerdictUnknown, reason)
		s.Requests, s.NoTraffic = 100, false
		wantVerdict(t, s.Await("v2", starling.PhaseSucceeded), 1, starling.VerdictPassed)
	}
}

func TestWaitShowsItsPresentFiguresAndStatusASuspicion(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("v1")
	s.Requests = 0
	s.Begin("v2")
	reason := func() string {
		v, _ := s.Term.State.Live(s.FSM.View(), s.Deployment("v2"), s.Term.Now()).Verdict(starling.TrafficMetric)
		return v.Reason
	}
	s.Until(time.Minute, func() bool { return reason() != "" })
	s.For(7 * time.Second)
	servertest.Contains(t, reason(), "after 7s of at most 26s, it has 0, and a verdict needs about 400")

	s.Requests, s.Faults["v2"] = 1, onlyIn("eu", 4, servertest.Fault{ErrorRate: 1})
	s.For(time.Second / 2)
	s.Requests = 0
	wantVerdict(t, s.Await("v2", starling.PhaseRollingOut), 0, starling.VerdictMeasuring)
	suspicion := func() string {
		list, err := s.Server.Status.AppStatuses(t.Context(), "web")
		if err != nil {
			t.Fatal(err)
		}
		return cmp.Or(list.Apps[0].Next, list.Apps[0].Release).Suspicion
	}
	s.For(5 * time.Second)
	servertest.Contains(t, suspicion(), "after 12s of at most", "it may be worse")
	servertest.Contains(t, fmt.Sprint(s.Events(starling.EventDeploymentMetric)), "it may be worse")
	why, err := s.Server.Status.Why(t.Context(), "v2", "", "")
	if err != nil || !slices.ContainsFunc(why.Answer, func(line string) bool { return strings.HasSuffix(line, "it needs more requests.") }) {
		t.Errorf("%+v, %v", why, err)
	}
	s.Until(10*time.Minute, func() bool { return s.Deployment("v2").Phase.Terminal() })
	servertest.WantPhase(t, s.Deployment("v2"), starling.PhaseSucceeded)
	s.For(10*time.Minute - time.Second)
	servertest.Contains(t, suspicion(), "skipped", "it may be worse")
	if s.For(time.Second); suspicion() != "" {
		t.Errorf("after ten minutes: %s", suspicion())
	}
}

func TestProbesAloneDoNotEndAWave(t *testing.T) {
	s := servertest.NewServing(t, nil, unchanged)
	s.Release("v1")
	s.Edit(func(d *starling.DeploySpec) { d.Deadline = starling.Duration(25 * time.Second) })
	s.Requests, s.Probes = 1, 100
	s.Begin("v2")
	s.Await("v2", starling.PhaseFailed)
}

func TestTrafficVerdictsAreBoundedAcrossElections(t *testing.T) {
	s := secondRollout(t, waitForTraffic)
	s.Requests = 0
	from := s.Raft.Written(raftfsm.TypeJudge)
	for range 10 {
		s.Reelect()
		s.For(25 * time.Second)
	}
	wantVerdict(t, s.Deployment("v2"), 0, starling.VerdictUnknown)
	if n := s.Raft.Written(raftfsm.TypeJudge) - from; n > 6 {
		t.Errorf("%d verdicts in one wave", n)
	}
}

func TestTrafficIsJudgedThroughoutTheBake(t *testing.T) {
	s := secondRollout(t, bakeOneMinute)
	s.For(30 * time.Second)
	wantVerdict(t, s.Deployment("v2"), 0, starling.VerdictGood)
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	wantVerdict(t, s.Await("v2", starling.PhaseFailed), 0, starling.VerdictFailed)
}

func TestPauseHoldsTheNextWaveButNotTheRevert(t *testing.T) {
	for _, fault := range []servertest.Fault{{ErrorRate: 0.93}, {Crashed: true}, {Failed: true, Stability: starling.Stability{NotRunning: 1}}, {}} {
		s := secondRollout(t, unchanged)
		s.Await("v2", starling.PhaseRollingOut)
		s.Must(raftfsm.TypePause, raftfsm.Pause{ID: "v2", Paused: true})
		s.Break("v2", fault)
		if s.For(40 * time.Second); fault.ErrorRate > 0 || fault.Crashed {
			servertest.WantPhase(t, s.Deployment("v2"), starling.PhaseFailed)
			wantEverywhere(t, s, "v1")
			continue
		}
		if d := s.Deployment("v2"); d.Phase != starling.PhaseRollingOut || d.Wave != 0 {
			t.Fatalf("%+v: it is %s in wave %d", fault, d.Phase, d.Wave)
		}
		s.Break("v2", servertest.Fault{})
		s.For(2 * time.Second)
		s.Must(raftfsm.TypePause, raftfsm.Pause{ID: "v2"})
		s.Await("v2", starling.PhaseSucceeded)
	}
}

// The errors of a promoted wave are overruled, however close they came to failing it. The last wave is judged by its own requests.
func TestTrafficOfAPromotedWaveIsForgotten(t *testing.T) {
	faulty := func() *servertest.Serving {
		s := secondRollout(t, unchanged)
		s.Break("v2", servertest.Fault{ErrorRate: 0.2})
		return s
	}
	failsAfter := time.Duration(faulty().Await("v2", starling.PhaseFailed).Timings.RolloutMS) * time.Millisecond
	for rate, want := range map[float64]starling.Phase{0: starling.PhaseSucceeded, 0.2: starling.PhaseFailed} {
		s := faulty()
		s.Await("v2", starling.PhaseRollingOut)
		s.For(failsAfter - time.Second/2)
		s.Must(raftfsm.TypePromote, raftfsm.Promote{ID: "v2", All: true})
		s.Break("v2", servertest.Fault{ErrorRate: rate})
		s.Await("v2", want)
	}
}

func TestTrafficPromotedDuringASharedOutage(t *testing.T) {
	s := secondRollout(t, bakeOneMinute)
	s.For(10 * time.Second)
	s.Break("v1", servertest.Fault{ErrorRate: 0.5})
	s.Break("v2", servertest.Fault{ErrorRate: 0.5})
	s.For(10 * time.Second)
	s.Must(raftfsm.TypePromote, raftfsm.Promote{ID: "v2"})
	s.Await("v2", starling.PhaseSucceeded)
}

func TestTrafficIsIgnoredOnRequest(t *testing.T) {
	s := secondRollout(t, watchOneMinute)
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	s.Await("v2", starling.PhaseRollingOut)
	s.Must(raftfsm.TypeIgnoreMetrics, raftfsm.IgnoreMetrics{ID: "v2", Reason: "maintenance page"})
	s.Await("v2", starling.PhaseSucceeded)
	wantNoRevert(t, s, "v2")
}

func TestTrafficIsIgnoredFromTheSubmission(t *testing.T) {
	s := secondRollout(t, watchOneMinute)
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	sub := starling.Submission{App: "web", Artifact: s.Await("v2", starling.PhaseFailed).Artifact, IgnoreMetrics: "maintenance page"}
	d, _, err := s.Server.Deploy.Submit(t.Context(), "ann", sub)
	if err != nil || d.IgnoreMetrics == nil {
		t.Fatalf("%+v, %v", d, err)
	}
	servertest.Contains(t, servertest.Text(t, s.Events(starling.EventDeploymentUnjudged)), "by ann: maintenance page")
	s.Await(d.ID, starling.PhaseSucceeded)
	wantNoRevert(t, s, "v2")

	s.Edit(func(d *starling.DeploySpec) { d.Strategy.Traffic = nil })
	if _, _, err := s.Server.Deploy.Submit(t.Context(), "ann", sub); err == nil || len(s.FSM.View().ActiveOf("web")) > 0 {
		t.Errorf("without any analysis: %v", err)
	}
}

func TestTrafficTogetherWithPrometheus(t *testing.T) {
	for _, c := range []struct {
		value, errorRate float64
		want             starling.Phase
		reason           string
	}{{1, 0, starling.PhaseSucceeded, ""}, {9, 0, starling.PhaseFailed, "metric queue"}, {1, 1, starling.PhaseFailed, "metric traffic"}} {
		s := secondRollout(t, func(s *starling.Strategy) {
			s.Metrics = map[string]starling.Metric{"queue": {Source: "main", Query: "max(queue{$machines})", Max: new(5.0), Failures: 1, Window: starling.Duration(time.Minute)}}
		})
		s.For(20 * time.Second)
		wantVerdict(t, s.Deployment("v2"), 0, starling.VerdictPassed)
		s.Break("v2", servertest.Fault{ErrorRate: c.errorRate})
		s.Until(5*time.Minute, func() bool {
			for _, q := range s.Term.State.Questions() {
				s.Must(raftfsm.TypeJudge, raftfsm.Judge{ID: "v2", Verdict: q.Judge(&control.Reading{New: []starling.Sample{{Value: c.value}}}, s.Term.Now())})
			}
			return s.Deployment("v2").Phase.Terminal()
		})
		d := s.Await("v2", c.want)
		if servertest.Contains(t, d.Reason, c.reason); c.errorRate > 0 {
			wantVerdict(t, d, 0, starling.VerdictFailed)
		}
	}
}
