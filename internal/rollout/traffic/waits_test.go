package traffic

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// quietSite has two machines with evenly spaced visitors, and the strategy that `starling init` writes.
type quietSite struct {
	every      time.Duration // between the visitors of one machine; 0: there are none
	silent     bool          // the visitors stop before the rollout
	history    time.Duration // of the previous release; 0: a minute
	old, fresh string        // the answers that a release repeats: x fails. Empty: none does
	deadline   time.Duration // 0: an hour
	watch      time.Duration // if set, the release is watched for this long instead
	step       Step
	change     func(*starling.DeploySpec)
}

// wave returns the final verdict on the first machine, how long it took, and the reason of the verdict before it.
func (s quietSite) wave() (v starling.MetricVerdict, took time.Duration, waiting string) {
	const tick = 50 * time.Millisecond
	spec := analysedSpec()
	spec.Strategy.MaxFailed, spec.Strategy.Traffic.Watch = starling.MaxFailedAuto, starling.Duration(2*time.Minute)
	spec.Strategy.AwaitVisitors = true
	if s.change != nil {
		s.change(spec)
	}
	if s.history == 0 {
		s.history = time.Minute
	}
	start := time.Unix(1e9, 0)
	a, merger, canary, other := NewAnalysis("new", spec), new(Merger), NewMeter(start.Add(-s.history)), NewMeter(start.Add(-s.history))
	visits := map[*Meter]int{}
	visited := func() bool { return s.every > 0 && (!s.silent || took < 0) && (took-tick)%s.every == 0 }
	serve := func(m *Meter, release, answers string) *starling.TrafficReport {
		m.Run(release)
		var c counts
		if visited() {
			if c = answered(1, time.Millisecond); answers != "" && answers[visits[m]%len(answers)] == 'x' {
				c = counts{Requests: 1, Errors: 1}
			}
			visits[m]++
		}
		m.Add(release, c, start.Add(took))
		return m.Report(start.Add(took), false)
	}
	s.step.Regions, s.step.Healthy, s.step.Settled, s.step.Baked = []string{"eu"}, max(1, s.step.Healthy), true, true
	for took = -s.history; ; took += tick {
		if !visited() && took%time.Second != 0 && (took-tick)%time.Second != 0 {
			continue // waits last whole seconds from the switch or from a visit
		}
		s.step.Spare = cmp.Or(s.deadline, time.Hour) - took
		release, answers := "old", s.old
		if took >= 0 {
			release, answers = "new", s.fresh
		}
		if took == 0 {
			other.BeginRollout()
			visits[canary] = 0
		}
		reports := map[string]*starling.TrafficReport{"a": serve(canary, release, answers), "b": serve(other, "old", s.old)}
		if a.Observe(map[string]*starling.TrafficReport{"eu": merger.Merge(reports, "new", start.Add(took))}, start.Add(took)); s.watch > 0 {
			if v.Reason = a.Harm(s.watch - took); v.Reason != "" || took == s.watch {
				return v, took, ""
			}
		} else if took >= 0 {
			if waiting, v = v.Reason, a.Verdict(s.step, start.Add(took)); v.State.Final() {
				return v, took, waiting
			}
		}
	}
}

func TestHowLongAWaveWaits(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	traffic := func(change func(*starling.TrafficAnalysis)) func(*starling.DeploySpec) {
		return func(d *starling.DeploySpec) { change(d.Strategy.Traffic) }
	}
	healthWindow := func(d time.Duration) func(*starling.DeploySpec) {
		return func(spec *starling.DeploySpec) { spec.Health = &starling.Health{HealthyAfter: starling.Duration(d)} }
	}
	for name, c := range map[string]struct {
		site quietSite
		want time.Duration
		text string
	}{
		"no visitors":              {quietSite{}, 2 * s, "after 1s of at most 2s, it has 0, and a verdict needs about 400"},
		"none in a health window":  {quietSite{change: healthWindow(2 * s)}, 0, ""},
		"a shorter health window":  {quietSite{change: healthWindow(1900 * ms)}, 2 * s, "of at most 2s"},
		"visitors before it":       {quietSite{every: 3 * s, silent: true, change: healthWindow(2 * s)}, 15 * s, "of at most 26s"},
		"a machine without data":   {quietSite{step: Step{Healthy: 2}, change: healthWindow(2 * s)}, 2 * s, "of at most 2s"},
		"the first wave":           {quietSite{every: 3 * s}, 26 * s, "after 25s of at most 26s, it has 9, and a verdict needs about 400; at this rate, 30 end the wait"},
		"a later wave":             {quietSite{every: 3 * s, step: Step{Index: 1}}, 15 * s, "of at most 15s"},
		"the last wave":            {quietSite{every: 3 * s, step: Step{Index: 1, Last: true}}, 4 * s, "of at most 4s"},
		"the only wave":            {quietSite{every: 3 * s, step: Step{Last: true}}, 15 * s, "of at most 15s"},
		"a short history":          {quietSite{every: 10 * s, history: 15 * s}, 26 * s, "of at most 26s"},
		"thirty requests":          {quietSite{every: 500 * ms}, 14550 * ms, "it has 29"},
		"just too few":             {quietSite{every: 150 * ms}, 4400 * ms, "it has 29"},
		"a verdict can come":       {quietSite{every: 100 * ms}, 39950 * ms, "of at most 1m0s"},
		"no watch":                 {quietSite{every: 3 * s, change: traffic(func(t *starling.TrafficAnalysis) { t.Watch = 0 })}, 60 * s, "of at most 1m0s"},
		"its own patience":         {quietSite{every: 3 * s, change: traffic(func(t *starling.TrafficAnalysis) { t.Patience = starling.Duration(40 * s) })}, 40 * s, "of at most 40s"},
		"an explicit default":      {quietSite{every: 3 * s, change: traffic(func(t *starling.TrafficAnalysis) { t.Patience = starling.Duration(60 * s) })}, 60 * s, "of at most 1m0s"},
		"one failure among thirty": {quietSite{every: time.Second, fresh: strings.Repeat(".", 20) + "x" + strings.Repeat(".", 99)}, 60 * s, "of at most 1m0s"},
		"as many as before":        {quietSite{every: time.Second, old: "...................x", fresh: "...................x"}, 26 * s, "of at most 26s"},
		"one failure among ten":    {quietSite{every: 10 * s, fresh: "x" + strings.Repeat(".", 20)}, 60 * s, "of at most 1m0s"},
		"two failures among ten":   {quietSite{every: 5 * s, fresh: ".x.x" + strings.Repeat(".", 40)}, 100050 * ms, "of at most 3m30s, it may be worse"},
	} {
		if v, took, waiting := c.site.wave(); !v.State.Clears() || v.Cause == starling.CauseSuspect || took != c.want || !strings.Contains(waiting, c.text) {
			t.Errorf("%s: %+v after %s, want %s; it said %q", name, v, took, c.want, waiting)
		}
	}
}

func TestCanaryThatFailsManyOfFewVisitors(t *testing.T) {
	testenv.Slow(t)
	for _, every := range []time.Duration{10 * time.Second, 3 * time.Second, time.Second, 100 * time.Millisecond} {
		for _, history := range []time.Duration{15 * time.Second, time.Hour / 4} {
			for _, answers := range []string{"x.", ".x", "xx.", "..xx", "x"} {
				if v, took, _ := (quietSite{every: every, history: history, fresh: answers}).wave(); v.State != starling.VerdictFailed {
					t.Errorf("%s every %s, after %s of history: %+v after %s", answers, every, history, v, took)
				}
			}
			if v, _, _ := (quietSite{every: every, history: history, old: "x.", fresh: "x."}).wave(); v.State == starling.VerdictFailed {
				t.Errorf("as bad as before, every %s, after %s of history: %+v", every, history, v)
			}
		}
	}
}

func TestWaveThatContinuesUnderSuspicionSaysSo(t *testing.T) {
	v, took, _ := quietSite{every: 10 * time.Second, fresh: ".x.x.........."}.wave()
	if v.State != starling.VerdictSkipped || v.Cause != starling.CauseSuspect || took != 210*time.Second {
		t.Errorf("%+v after %s", v, took)
	}
}

func TestSuspicionDoesNotRunIntoTheDeadline(t *testing.T) {
	for deadline, want := range map[time.Duration]time.Duration{190 * time.Second: 95 * time.Second, 70 * time.Second: time.Minute} {
		v, took, _ := quietSite{every: 10 * time.Second, fresh: ".x.x..........", deadline: deadline}.wave()
		if v.State != starling.VerdictSkipped || v.Cause != starling.CauseSuspect || took != want {
			t.Errorf("a deadline of %s: %+v after %s", deadline, v, took)
		}
	}
}

func TestWatchEndsWithARollbackIfHarmIsLikely(t *testing.T) {
	const watch = 2 * time.Minute
	for answers, want := range map[string]time.Duration{"..x": watch - 5*time.Second, "....x": watch} {
		v, took, _ := quietSite{every: 10 * time.Second, history: time.Hour / 4, fresh: answers, watch: watch}.wave()
		if took != want || strings.Contains(v.Reason, "errors have risen") != (want < watch) {
			t.Errorf("%s: %q after %s", answers, v.Reason, took)
		}
	}
}

// These waves take no longer than with 0.6.0.
func TestOnlyAwaitVisitorsHoldsAWaveForWeakEvidence(t *testing.T) {
	const s = time.Second
	without := func(d *starling.DeploySpec) { d.Strategy.AwaitVisitors = false }
	for name, c := range map[string]struct {
		site quietSite
		want time.Duration
	}{
		"a smoke test before":       {quietSite{every: 10 * s, history: 15 * s, silent: true}, 2 * s},
		"one failure, then silence": {quietSite{every: 16 * s, fresh: "x" + strings.Repeat(".", 20)}, 31050 * time.Millisecond},
		"two failures among ten":    {quietSite{every: 5 * s, fresh: ".x.x" + strings.Repeat(".", 40)}, 60 * s},
	} {
		_, awaiting, _ := c.site.wave()
		c.site.change = without
		if v, took, _ := c.site.wave(); !v.State.Clears() || v.Cause == starling.CauseSuspect || took != c.want || awaiting <= took {
			t.Errorf("%s: %+v after %s, want %s; with the setting %s", name, v, took, c.want, awaiting)
		}
	}
	for _, every := range []time.Duration{10 * s, 3 * s, s} {
		for _, answers := range []string{"x.", "xx.", "x"} {
			if v, took, _ := (quietSite{every: every, history: time.Hour / 4, fresh: answers, change: without}).wave(); v.State != starling.VerdictFailed {
				t.Errorf("%s every %s: %+v after %s", answers, every, v, took)
			}
		}
	}
}

func TestAnUnansweredRequestKeepsAQuietWaveWaiting(t *testing.T) {
	spec, now := analysedSpec(), time.Unix(1e9, 0)
	spec.Health = &starling.Health{HealthyAfter: starling.Duration(3 * time.Second)}
	for waiting, want := range map[int64]starling.VerdictState{0: starling.VerdictSkipped, 1: starling.VerdictMeasuring} {
		a := NewAnalysis("new", spec)
		report := &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "new", Machines: 1, Waiting: waiting}}}
		a.Observe(map[string]*starling.TrafficReport{"eu": report}, now)
		if v := a.Verdict(Step{Regions: []string{"eu"}, Healthy: 1, Settled: true, Baked: true}, now); v.State != want {
			t.Errorf("%d unanswered requests: %+v, want %s", waiting, v, want)
		}
	}
}
