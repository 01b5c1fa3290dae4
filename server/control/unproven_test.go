package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAStreakCountsPeriodsInWhichMostRequestsFail(t *testing.T) {
	var s streak
	var total starling.TrafficCounts
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		name             string
		after            time.Duration
		requests, errors int64
		want             int
	}{
		{"all fail", 0, 10, 10, 1},
		{"the period has not ended", 5*time.Second - 1, 10, 5, 1},
		{"half fail", 1, 0, 0, 2},
		{"no requests", 5 * time.Second, 0, 0, 2},
		{"fewer than half fail", 5 * time.Second, 10, 4, 0},
	} {
		now, total = now.Add(step.after), total.Add(starling.TrafficCounts{Requests: step.requests, Errors: step.errors})
		if s.observe(total, now); s.periods != step.want {
			t.Errorf("%s: %d periods, want %d", step.name, s.periods, step.want)
		}
	}
}

func TestAnUnprovenReleaseDoesNotExcuseFailingRequests(t *testing.T) {
	for name, c := range map[string]struct {
		since time.Duration // the previous release, whose watch takes 10 minutes
		rate  starling.TrafficCounts
		want  starling.Phase
	}{
		"unproven":                  {time.Minute, failingOf100(100), starling.PhaseFailed},
		"proven":                    {time.Hour, failingOf100(100), starling.PhaseRollingOut},
		"only the previous fails":   {time.Minute, failingOf100(0), starling.PhaseRollingOut},
		"timeouts during a warm-up": {time.Minute, starling.TrafficCounts{Requests: 100, Errors: 100, TimedOut: 100}, starling.PhaseRollingOut},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVisitedWorld(t, 2, withTenMinuteWatch)
			w.release("web")
			w.advance(c.since)
			w.before = failingOf100(100)
			id := w.rollOutWeb(withTenMinuteWatch, withCanaryBake(time.Minute))
			w.rates["d2"], w.rates[id] = failingOf100(100), c.rate
			w.serve(14)
			w.wantPhase(id, starling.PhaseRollingOut)
			w.serve(1)
			if d := w.wantPhase(id, c.want); c.want == starling.PhaseFailed {
				wantText(t, d.Reason, "most requests fail: 100 of 100")
			}
		})
	}
}

func TestFailingRequestsAreAStreakOnlyInPresentReportsDuringATrial(t *testing.T) {
	for name, c := range map[string]struct{ trial, old, fails bool }{"a trial": {trial: true, fails: true}, "no trial": {}, "an old report": {trial: true, old: true}} {
		l := newLook(t, switchedOf(1, 1))
		if c.trial {
			l.goal.TrialSince = starling.Generation{Epoch: 1}
		}
		if c.old {
			l.reports(ofAnotherGeneration)
		}
		var a analysis
		seen := []starling.ReleaseTraffic{{Deployment: "d1", Recent: starling.TrafficCounts{Requests: 100, Errors: 100, TimedOut: 100}}}
		l.reports(func(r *Report) { r.Traffic = &starling.TrafficReport{Releases: seen} })
		for period := range 3 {
			seen[0].Total = seen[0].Total.Add(seen[0].Recent)
			wantEqual(t, name, l.after(5*time.Second).failsLikeUnproven(&a) != "", c.fails && period == 2)
		}
		l.goal = nil
		wantEqual(t, "without a goal", l.failsLikeUnproven(&a), "")
	}
}
