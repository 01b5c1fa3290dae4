package control

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestVerdicts(t *testing.T) {
	type series = []starling.Sample
	one := func(v float64) series { return series{{Value: v}} }
	by := func(label, name string, v float64) starling.Sample {
		return starling.Sample{Labels: map[string]string{label: name, labelRelease: figure(v)}, Value: v}
	}
	absolute := starling.Metric{Min: new(0.0), Max: new(5.0)}
	relative := starling.Metric{MinRatio: new(0.5), MaxRatio: new(2.0), Margin: 0.25}
	both := starling.Metric{Max: new(5.0), MaxRatio: new(2.0)}
	now, away, nan := time.Unix(1000, 0), errors.New("away"), math.NaN()
	for _, c := range []struct {
		m    starling.Metric
		r    Reading // without Old: there is no old release
		want string
	}{
		{absolute, Reading{New: one(5)}, "passed: 5 is within bounds"},
		{absolute, Reading{New: one(5.5)}, "failed: 5.5 is above 5"},
		{absolute, Reading{New: one(-1)}, "failed: -1 is below 0"},
		{starling.Metric{Min: new(1.0)}, Reading{New: one(math.Inf(1))}, "failed: +Inf is beyond any bound"},
		{absolute, Reading{}, "unknown: no data for the new release"},
		{absolute, Reading{Err: away}, `unknown: Prometheus "main": away`},
		{absolute, Reading{New: series{by("p", "a", 1), by("p", "b", nan)}}, `unknown: NaN for {p="b"}, for example 0/0 without traffic`},
		{absolute, Reading{New: series{by("p", "a", nan), by("p", "b", 6), by("p", "c", 9), by("p", "d", 1)}}, `failed: 9 for {p="c"} is above 5`},
		{absolute, Reading{New: series{by(labelRegion, "eu", 1)}}, "unknown: no data for region us"},
		{relative, Reading{New: one(0.25), Old: []series{one(0)}}, "passed: 0.25 is within bounds; the old release has 0"},
		{relative, Reading{New: one(-4), Old: []series{one(-4)}}, "passed: -4 is within bounds; the old release has -4"},
		{relative, Reading{New: one(1), Old: []series{one(4)}}, "failed: 1 is below 1.75; the old release has 4"},
		{relative, Reading{New: one(3), Old: []series{one(nan), one(1)}}, "failed: 3 is above 2.25; the old release had 1 before the roll-out"},
		{relative, Reading{New: one(3), Old: []series{one(math.Inf(1)), nil}}, "unknown: no data for the old release"},
		{
			relative, Reading{New: series{by("p", "a", 90), by("p", "b", 3)}, Old: []series{{by("p", "b", 1), by("p", "a", 100)}}},
			`failed: 3 for {p="b"} is above 2.25; the old release has 1`,
		},
		{relative, Reading{New: one(3)}, "skipped: 3; there is no old release to compare with"},
		{relative, Reading{}, "unknown: no data for the new release"},
		{both, Reading{New: one(3)}, "passed: 3 is within bounds; there is no old release to compare with"},
		{both, Reading{New: one(6), Old: []series{nil}, Err: away}, "failed: 6 is above 5"},
		{both, Reading{New: one(3), Old: []series{nil}, Err: away}, `unknown: Prometheus "main": away`},
	} {
		c.m.Source, c.m.Failures, c.m.Patience = "main", 1, starling.Duration(time.Minute)
		q := Question{Metric: c.m, OldAt: []time.Time{{}, now}[:len(c.r.Old)], regions: []string{"eu", "us"}, baked: true}
		if v := q.Judge(&c.r, now); string(v.State)+": "+v.Reason != c.want {
			t.Errorf("%s: %s\nwant %s", v.State, v.Reason, c.want)
		}
	}
}

// withErrorMetric is a change for app. The metric may double, and is first checked 90 seconds after a wave has settled.
func withErrorMetric(change func(*starling.Metric)) func(*starling.App) {
	m := starling.Metric{Query: "errors{$machines}", MaxRatio: new(2.0), Window: starling.Duration(time.Minute), Failures: 2}
	if change != nil {
		change(&m)
	}
	return func(a *starling.App) { a.Deploy.Strategy.Metrics = map[string]starling.Metric{"errors": m} }
}

// withCanaryBake is a change for app: a wave of one machine, and then all.
func withCanaryBake(bake time.Duration) func(*starling.App) {
	return func(a *starling.App) {
		a.Deploy.Strategy.Waves, a.Deploy.Strategy.Bake = []string{"1", "100%"}, starling.Duration(bake)
	}
}

// rollOutWeb applies the app web, and lets a deployment of it roll out as far as it can without any time passing.
func (w *world) rollOutWeb(changes ...func(*starling.App)) string {
	w.t.Helper()
	w.app("web", changes...)
	id := w.deploy("web")
	w.reach(id, starling.PhaseRollingOut)
	w.settle()
	return id
}

// questionAfter returns the check that becomes due after exactly d.
func (w *world) questionAfter(d time.Duration) Question {
	w.t.Helper()
	w.advance(d - time.Millisecond)
	early := w.leader.Questions()
	w.advance(time.Millisecond)
	due := w.leader.Questions()
	if again := w.leader.Questions(); len(early) != 0 || len(due) != 1 || len(again) != 0 {
		w.t.Fatalf("%d checks before %s, %d then, and %d when asked again", len(early), d, len(due), len(again))
	}
	return due[0]
}

// answerQuestion commits the verdict on values of the new release. The old one has 1.
func (w *world) answerQuestion(q Question, values ...float64) {
	r := Reading{Old: [][]starling.Sample{{{Value: 1}}}}
	for _, v := range values {
		r.New = append(r.New, starling.Sample{Value: v})
	}
	w.Must(raftfsm.TypeJudge, raftfsm.Judge{ID: q.Deployment, Verdict: q.Judge(&r, w.Now)})
}

func TestTheNextCheckDependsOnTheLastVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		window, bake time.Duration
		values       []float64
		next         time.Duration
		final        bool
	}{
		"no data":                    {window: time.Minute, next: 10 * time.Second, final: true},
		"no data in a short window":  {window: 5 * time.Second, next: 5 * time.Second, final: true},
		"a breach":                   {window: time.Minute, values: []float64{3}, next: time.Minute, final: true},
		"good during the bake":       {window: time.Minute, bake: 10 * time.Minute, values: []float64{1}, next: time.Minute},
		"good before the bake's end": {window: time.Minute, bake: 110 * time.Second, values: []float64{1}, next: 20 * time.Second, final: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.release("web")
			id := w.rollOutWeb(withCanaryBake(c.bake), withErrorMetric(func(m *starling.Metric) { m.Window = starling.Duration(c.window) }))
			w.answerQuestion(w.questionAfter(c.window+30*time.Second), c.values...)
			w.answerQuestion(w.questionAfter(c.next), 1)
			if w.settle(); (w.deployment(id).Wave == 1) != c.final {
				t.Errorf("after a good result: %s", w.why(id))
			}
		})
	}
}

func TestAMetricHoldsItsWaveAndThenFailsIt(t *testing.T) {
	w := newWorld(t, 2)
	w.release("web")
	w.allMachines(keepsActivating)
	id := w.rollOutWeb(withErrorMetric(nil))
	w.wantWaits(id, starling.WaitMachines)
	w.allMachines(nil)
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: true})
	w.settle()
	w.wantWaits(id, starling.WaitPaused)
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id})
	wantText(t, w.wantWaits(id, starling.WaitMetric)[0].Text, "errors has no verdict yet")
	w.settle()
	wantText(t, w.why(id), "measuring: the first query runs after 1m30s", "!If this continues")
	w.answerQuestion(w.questionAfter(90 * time.Second))
	w.answerQuestion(w.questionAfter(10 * time.Second))
	wantText(t, w.why(id), "no data for the new release", "fails in 4m50s", `starling_release="d2"`)
	w.answerQuestion(w.questionAfter(10*time.Second), 3)
	w.answerQuestion(w.questionAfter(time.Minute), 3)
	w.settle()
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "metric errors", "3 is above 2")
}

func TestAMetricIsSkippedAfterTheBakeOfAWaveWithoutMachines(t *testing.T) {
	w := newWorld(t, 0)
	w.addRegion("west", 2)
	id := w.rollOutWeb(withErrorMetric(nil), withCanaryBake(time.Minute), withEastFirst)
	w.wantWaits(id, starling.WaitBake)
	if w.advance(59 * time.Second); len(w.deployment(id).Verdicts) != 0 {
		t.Errorf("during the bake: %+v", w.deployment(id).Verdicts)
	}
	w.advance(time.Second)
	if v := w.deployment(id).Verdicts; len(v) != 1 || v[0].State != starling.VerdictSkipped {
		t.Errorf("after the bake: %+v", v)
	}
}

func withEastFirst(a *starling.App) { a.Deploy.Strategy.Regions = [][]string{{"east"}, {"west"}} }

func TestWhatAMetricIsComparedWith(t *testing.T) {
	const here = `errors{starling_app="web",starling_region=~"east",starling_release`
	release := func(w *world) { w.release("web") }
	endAfter := func(w *world, id string, phase starling.Phase) {
		w.allMachines(keepsActivating)
		w.reach(id, phase)
		w.advance(20 * time.Second)
		w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseFailed, Reason: "test"})
		w.allMachines(nil)
		w.advance(10 * time.Second)
	}
	fails := func(w *world) { endAfter(w, w.deploy("web"), starling.PhaseRollingOut) }
	type history = []func(*world)
	for name, c := range map[string]struct {
		before history
		change func(*starling.App)
		not    string // the deployments that the old release's query excludes
		ago    string // when it is queried
	}{
		"no earlier release": {ago: "[]"},
		"a stopped app": {ago: "[]", before: history{release, func(w *world) {
			w.reach(w.submit(raftfsm.Submit{App: "web", Order: starling.OrderStop}), starling.PhaseSucceeded)
		}}},
		"an absolute bound":           {before: history{release}, change: withErrorMetric(func(m *starling.Metric) { m.MaxRatio, m.Max = nil, new(1.0) }), ago: "[]"},
		"all machines have switched":  {before: history{release}, not: "d2", ago: "[1m30s]"},
		"some machines have not":      {before: history{release}, change: withCanaryBake(0), not: "d2", ago: "[now 1m30s]"},
		"after a failed rollout":      {before: history{release, fails}, not: "d3|d2", ago: "[1m30s 2m0s]"},
		"a release since the failure": {before: history{release, fails, release}, not: "d4", ago: "[1m30s]"},
		"a failure before the rollout": {not: "d3", ago: "[1m30s]", before: history{release, func(w *world) {
			w.app("web", withStrategy(starling.Strategy{Approval: true}))
			endAfter(w, w.deploy("web"), starling.PhaseAwaitingApproval)
		}}},
		"a failed restart": {not: "d3", ago: "[1m30s]", before: history{release, func(w *world) {
			endAfter(w, w.submit(raftfsm.Submit{App: "web", Order: starling.OrderRestart}), starling.PhaseRollingOut)
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			for _, event := range c.before {
				event(w)
			}
			changes := []func(*starling.App){withErrorMetric(nil)}
			if c.change != nil {
				changes = append(changes, c.change)
			}
			id := w.rollOutWeb(changes...)
			q, old := w.questionAfter(90*time.Second), ""
			if c.not != "" {
				old = here + `!~"` + c.not + `"}`
			}
			var ago []any
			for _, at := range q.OldAt {
				if ago = append(ago, w.Now.Sub(at)); at.IsZero() {
					ago[len(ago)-1] = "now"
				}
			}
			if q.New != here+`="`+id+`"}` || q.Old != old || fmt.Sprint(ago) != c.ago {
				t.Errorf("%s is compared with %s at %v", q.New, q.Old, ago)
			}
		})
	}
}

func TestTheOldReleaseRunsWhileAnyRegionHasMachinesThatAreNotDue(t *testing.T) {
	l := newLook(t, switchedOf(1, 1))
	l.Dep.Regions = append(l.Dep.Regions, starling.Placing{Name: "west"})
	l.Obs.Reports["web"]["west"] = l.Obs.Reports["web"]["east"]
	wantEqual(t, "all are due", fmt.Sprint(l.switched()), "[east west] false")
	l.reports(func(r *Report) { r.Counts.Target = 2 })
	wantEqual(t, "east has another", fmt.Sprint(l.switched()), "[east west] true")
	wantEqual(t, "an old report", fmt.Sprint(l.reports(ofAnotherGeneration).switched()), "[west] false")
}

func TestTheMeasuredTimeIsThatOfTheLongestAnalysis(t *testing.T) {
	l := newLook(t, switchedOf(1, 1), withErrorMetric(nil), withTrafficAnalysis(starling.TrafficAnalysis{}))
	judged := func(after time.Duration) starling.MetricVerdict {
		return starling.MetricVerdict{Metric: starling.TrafficMetric, At: l.Obs.Now.Add(after)}
	}
	l.Dep.Verdicts = []starling.MetricVerdict{judged(time.Minute)}
	wantEqual(t, "not settled", l.measured(), 0)
	l.now().observeRollout()
	wantEqual(t, "traffic", l.measured(), time.Minute)
	l.Dep.Verdicts = []starling.MetricVerdict{judged(-time.Minute)}
	wantEqual(t, "judged before an election", l.measured(), 0)
	l.Dep.Verdicts = []starling.MetricVerdict{judged(time.Hour), {Metric: "errors", Looks: 1}}
	wantEqual(t, "traffic took longer", l.measured(), time.Hour)
	l.Dep.Spec.Deploy.Strategy.Traffic = nil
	wantEqual(t, "only the metric", l.measured(), 90*time.Second)
}

func TestPrometheusIsNotAskedAboutTraffic(t *testing.T) {
	l := newLook(t, switchedOf(1, 1), withTrafficAnalysis(starling.TrafficAnalysis{}))
	l.measure(true, true)
	wantEqual(t, "verdicts", len(l.out), 0)
}
