package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// withTrafficAnalysis is a change for app. Its health window is 3 seconds.
func withTrafficAnalysis(settings starling.TrafficAnalysis) func(*starling.App) {
	return func(a *starling.App) {
		d := &a.Deploy
		d.Port, d.Switch, d.Proxy = 8080, starling.SwitchProxy, &starling.Proxy{Protocol: starling.ProxyHTTP}
		d.Health, d.Strategy.Traffic, d.Strategy.AutoRevert = &starling.Health{HTTP: "http://127.0.0.1:$PORT/"}, &settings, true
	}
}

// visitedWorld is a world whose machines report requests.
type visitedWorld struct {
	*world
	// rates are the requests that each machine gets in a second, by deployment. They are also its recent requests.
	rates, totals map[string]starling.TrafficCounts
	before        starling.TrafficCounts // the traffic before each switch
	previous      string                 // the deployment that answered it
	crashed       string                 // the deployment that has crashed on all machines
	also          behaviour              // may be nil
}

// newVisitedWorld has released d1 of web.
func newVisitedWorld(t *testing.T, machines int, changes ...func(*starling.App)) *visitedWorld {
	t.Helper()
	w := &visitedWorld{world: newWorld(t, machines), rates: map[string]starling.TrafficCounts{}, totals: map[string]starling.TrafficCounts{}}
	w.app("web", changes...)
	w.release("web")
	w.allMachines(func(g *starling.Goal, r *starling.MachineReport) {
		if w.also != nil {
			w.also(g, r)
		}
		id := r.RunningDeployment
		if r.State == starling.MachineHealthy {
			id = g.Deployment
		}
		seen := starling.ReleaseTraffic{Deployment: id, Machines: 1, Total: w.totals[id], Recent: w.rates[id], Before: w.before, Previous: w.previous}
		if id == w.crashed {
			seen.Crashed = 1
		}
		r.Traffic = &starling.TrafficReport{Stream: 1, Releases: []starling.ReleaseTraffic{seen}}
	})
	return w
}

func failingOf100(errors int64) starling.TrafficCounts {
	return starling.TrafficCounts{Requests: 100, Errors: errors}
}

// serve lets some seconds pass, with one round in each.
func (w *visitedWorld) serve(seconds int) {
	w.t.Helper()
	w.settle()
	for range seconds {
		for id, rate := range w.rates {
			w.totals[id] = w.totals[id].Add(rate)
		}
		w.skip(time.Second)
		w.round()
	}
	w.settle()
}

func (w *visitedWorld) wantTrafficVerdict(id string, state starling.VerdictState, looks int) {
	w.t.Helper()
	if v, _ := w.deployment(id).Verdict(starling.TrafficMetric); v.State != state || v.Looks != looks {
		w.t.Fatalf("want verdict %d to be %q: %+v", looks, state, v)
	}
}

func TestTrafficVerdictsAreLoggedSparingly(t *testing.T) {
	w := newVisitedWorld(t, 2)
	w.also = keepsActivating
	id := w.rollOutWeb(withTrafficAnalysis(starling.TrafficAnalysis{LowTraffic: starling.LowTrafficWait}))
	w.wantTrafficVerdict(id, "", 0)
	w.also, w.rates[id] = nil, starling.TrafficCounts{Requests: 1}
	w.serve(7)
	wantText(t, w.why(id), "after 7s", "it has 14")
	w.wantTrafficVerdict(id, starling.VerdictMeasuring, 1)
	stored, _ := w.deployment(id).Verdict(starling.TrafficMetric)
	wantText(t, stored.Reason, "after 0s")

	// Each silence of 15 seconds makes the verdict unknown, and the next request resumes the measuring.
	for looks := 2; looks <= 6; looks += 2 {
		delete(w.rates, id)
		w.advance(15 * time.Second)
		w.wantTrafficVerdict(id, starling.VerdictUnknown, looks)
		wantText(t, w.why(id), "too little traffic", `low_traffic = "wait"`)
		if looks == 6 {
			break
		}
		w.rates[id] = starling.TrafficCounts{Requests: 1}
		w.serve(4)
		w.wantTrafficVerdict(id, starling.VerdictUnknown, looks)
		wantText(t, w.why(id), "too little traffic")
		w.serve(1)
		w.wantTrafficVerdict(id, starling.VerdictMeasuring, looks+1)
		w.elect(w.testRegion) // so that the patience begins anew
		w.settle()
	}
}

func TestAWaveWithoutVisitorsContinuesAfterItsBake(t *testing.T) {
	w := newVisitedWorld(t, 2)
	id := w.rollOutWeb(withTrafficAnalysis(starling.TrafficAnalysis{}), withCanaryBake(time.Minute))
	w.serve(5)
	wantText(t, w.why(id), "unknown", "The wave continues after its bake.")
	w.advance(55 * time.Second)
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestWavesWithFewVisitorsWaitLongestInTheFirst(t *testing.T) {
	w := newVisitedWorld(t, 2)
	w.rates["d2"] = starling.TrafficCounts{Requests: 1}
	id := w.rollOutWeb(withTenMinuteWatch, withCanaryBake(0))
	wantText(t, w.why(id), "wave 1 of 2", "of at most 26s")
	w.serve(26)
	wantText(t, w.why(id), "wave 2 of 2", "of at most 4s")
}

func TestFailingRequestsEndARollout(t *testing.T) {
	for name, c := range map[string]struct {
		command raftfsm.Type
		payload any
		want    starling.Phase
		verdict starling.VerdictState
		looks   int
	}{
		"under way": {raftfsm.TypeIgnoreFreeze, raftfsm.IgnoreFreeze{ID: "d2"}, starling.PhaseFailed, starling.VerdictFailed, 2},
		"paused":    {raftfsm.TypePause, raftfsm.Pause{ID: "d2", Paused: true}, starling.PhaseFailed, starling.VerdictMeasuring, 1},
		"ignored":   {raftfsm.TypeIgnoreMetrics, raftfsm.IgnoreMetrics{ID: "d2", Reason: "known"}, starling.PhaseRollingOut, starling.VerdictSkipped, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVisitedWorld(t, 2)
			w.before, w.rates["d1"], w.rates["d2"] = failingOf100(0), failingOf100(0), failingOf100(100)
			id := w.rollOutWeb(withTrafficAnalysis(starling.TrafficAnalysis{}), withCanaryBake(time.Minute))
			w.Must(c.command, c.payload)
			w.serve(4)
			w.wantPhase(id, c.want)
			w.wantTrafficVerdict(id, c.verdict, c.looks)
		})
	}
}

func TestTrafficFailsAWaveThatItHasPassed(t *testing.T) {
	w := newVisitedWorld(t, 2)
	w.before, w.rates["d2"] = failingOf100(0), failingOf100(0)
	id := w.rollOutWeb(withTrafficAnalysis(starling.TrafficAnalysis{}), withErrorMetric(nil))
	w.serve(20)
	w.wantTrafficVerdict(id, starling.VerdictPassed, 2)
	w.wantWaits(id, starling.WaitMetric)
	w.rates[id] = failingOf100(100)
	w.serve(20)
	w.wantTrafficVerdict(id, starling.VerdictFailed, 3)
}

// failEveryRequest analyses ten seconds in which all requests fail, and returns the last look and its result.
func (l *look) failEveryRequest() (c *Deciding, result ending) {
	seen := starling.ReleaseTraffic{Deployment: l.Dep.ID, Machines: 1, Recent: failingOf100(100), Before: failingOf100(0)}
	for range 10 {
		seen.Total = seen.Total.Add(seen.Recent)
		l.reports(func(r *Report) {
			r.Traffic = &starling.TrafficReport{Stream: 1, Releases: []starling.ReleaseTraffic{seen}}
		})
		c = l.after(time.Second)
		result = c.analyseTraffic(true, false)
	}
	return c, result
}

func TestOnlyRecentReportsOnTheDeploymentAreAnalysed(t *testing.T) {
	for name, c := range map[string]struct {
		report func(*Report)
		fails  bool
	}{
		"under 10 seconds old": {func(r *Report) { r.At = r.At.Add(1 - 10*time.Second) }, true},
		"10 seconds old":       {func(r *Report) { r.At = r.At.Add(-10 * time.Second) }, false},
		"another generation":   {ofAnotherGeneration, false},
	} {
		l := newLook(t, switchedOf(1, 1), withTrafficAnalysis(starling.TrafficAnalysis{})).reports(c.report)
		l.Dep.Verdicts = []starling.MetricVerdict{{Metric: starling.TrafficMetric, State: starling.VerdictFailed}}
		last, result := l.failEveryRequest()
		wantEqual(t, name, result.reason != "", c.fails)
		wantEqual(t, name+", verdicts after a failed one", len(last.out), 0)
		wantEqual(t, name+", a failure shown as open", l.decider.verdicts["d1"].State == starling.VerdictFailed, false)
	}
}

func TestWhenAnOpenTrafficVerdictIsLogged(t *testing.T) {
	type verdict = starling.MetricVerdict
	for name, c := range map[string]struct {
		last              verdict
		paused, unsettled bool
		logged            int
	}{
		"the sixth":        {last: verdict{State: starling.VerdictUnknown, Looks: 5}, logged: 1},
		"the seventh":      {last: verdict{State: starling.VerdictUnknown, Looks: 6}},
		"another cause":    {last: verdict{State: starling.VerdictMeasuring, Cause: starling.CauseSuspect}, logged: 1},
		"after a pass":     {last: verdict{State: starling.VerdictPassed}},
		"during a pause":   {last: verdict{State: starling.VerdictUnknown}, paused: true},
		"machines are due": {last: verdict{State: starling.VerdictUnknown}, unsettled: true},
	} {
		l := newLook(t, switchedOf(1, 1), withTrafficAnalysis(starling.TrafficAnalysis{}))
		c.last.Metric = starling.TrafficMetric
		l.Dep.Verdicts, l.Dep.Paused = []verdict{c.last}, c.paused
		l.analyseTraffic(!c.unsettled, false)
		wantEqual(t, name, len(l.out), c.logged)
		wantEqual(t, name+", shown", len(l.decider.verdicts) > 0, !c.unsettled)
	}
}

func TestQueriesShowThePresentFiguresOfTheLoggedVerdict(t *testing.T) {
	d := NewDecider()
	for id, wave := range map[string]int{"d1": 0, "d2": 0, "of another wave": 1} {
		d.noteVerdict(id, starling.MetricVerdict{Wave: wave, State: starling.VerdictMeasuring, Reason: "present"})
	}
	logged := []starling.MetricVerdict{{Metric: starling.TrafficMetric, State: starling.VerdictMeasuring, Reason: "logged"}}
	for id, want := range map[string]string{"d1": "present", "d2": "present", "of another wave": "logged", "unknown": "logged"} {
		wantEqual(t, id, withPresentVerdict(&starling.Deployment{ID: id, Verdicts: logged}, d.verdicts).Verdicts[0].Reason, want)
	}
	wantEqual(t, "none is logged", len(withPresentVerdict(&starling.Deployment{}, nil).Verdicts), 0)
	l := newLook(t, switchedOf(1, 1), withTrafficAnalysis(starling.TrafficAnalysis{}))
	wantText(t, l.whyTrafficWaits(starling.MetricVerdict{Cause: starling.CauseSuspect}), "!continues after its bake")
}
