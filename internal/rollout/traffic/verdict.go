package traffic

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Step is the state of a deployment's current wave.
type Step struct {
	Index   int
	Last    bool
	Regions []string
	Healthy int  // machines of these regions that run the release
	Settled bool // all machines of the wave have switched
	Baked   bool
	// Spare is the time until the deadline that later waves do not need. It may be negative.
	Spare time.Duration
}

// wave is the evidence that was collected after the current wave had settled. A step that adds no machines continues it.
type wave struct {
	Step
	*comparison
	began, lastRequest time.Time
	passed             bool
}

func (w *wave) observe(in *reading, now time.Time) {
	if w.comparison == nil {
		return
	}
	w.comparison.observe(in, 0, now)
	if in.fresh.Total.Requests+in.baseline.Total.Requests > 0 {
		w.lastRequest = now
	}
}

// Verdict returns the state, reason and error rates of the current wave.
func (a *Analysis) Verdict(s Step, now time.Time) starling.MetricVerdict {
	v := a.judge(s, now)
	var closed int64
	for _, report := range a.reports {
		closed += ClosedRouteRequests(report.Of(a.deployment))
	}
	if closed > 0 && v.State != starling.VerdictFailed {
		v.Reason += "; warning: " + ClosedRouteText(closed)
	}
	return v
}

func (a *Analysis) judge(s Step, now time.Time) starling.MetricVerdict {
	if reason, r := a.harm(s.Settled); r != nil {
		return verdict(starling.VerdictFailed, reason, r)
	}
	w := &a.wave
	if !s.Settled {
		return starling.MetricVerdict{State: starling.VerdictMeasuring, Reason: "machines are switching"}
	}
	if w.comparison == nil || s.Index != w.Index && (s.Healthy != w.Healthy || !slices.Equal(s.Regions, w.Regions)) {
		*w = wave{Step: s, comparison: newComparison(a.rules), began: now, lastRequest: now}
		a.Observe(a.reports, now)
	}
	w.Step = s
	w.passed = w.passed || w.harmless()
	state, cause, reason := a.progress(now)
	if !s.Baked && state == starling.VerdictPassed {
		state = starling.VerdictGood
	} else if !s.Baked && state == starling.VerdictSkipped {
		state = starling.VerdictUnknown
	}
	if missing := s.Healthy - w.sum.fresh.Machines; missing > 0 && state != starling.VerdictMeasuring {
		reason += fmt.Sprintf("; no data from %d of %d machines", missing, s.Healthy)
	}
	v := verdict(state, reason, &w.sum)
	v.Cause = cause
	return v
}

// progress returns the state of a settled wave without harm, as if its bake were over.
func (a *Analysis) progress(now time.Time) (state starling.VerdictState, cause starling.Cause, reason string) {
	w := &a.wave
	waited, suspect := now.Sub(w.began), a.anyRegion((*comparison).suspect)
	limit := a.waitLimit(suspect, now)
	var why string
	switch {
	case w.Healthy == 0:
		return starling.VerdictSkipped, "", "no machine of this wave runs the release"
	case waited >= longestWait(a.settings) && a.failsItsFewVisitors():
		return starling.VerdictFailed, "", "no request has succeeded: " + w.sum.String()
	case waited >= limit && a.anyRegion((*comparison).likelyFailsMany):
		return starling.VerdictFailed, "", "errors have risen: " + w.sum.String()
	case waited >= a.settings.WarmUp.D()+a.settings.Patience.D() && a.unrecognizedProbes() != "":
		return starling.VerdictFailed, "", a.unrecognizedProbes()
	case suspect:
		cause, why = starling.CauseSuspect, "it may be worse, but the evidence is too weak: "+w.sum.String()
	case w.passed && w.sum.endsOutage():
		return starling.VerdictPassed, "", w.sum.String() + "; latency was not judged, because the release ends an outage"
	case w.passed && w.sum.history().Timed() < minTimedHistory:
		return starling.VerdictPassed, "", w.sum.String() + "; latency was not judged, because there is none to compare with"
	case w.passed:
		return starling.VerdictPassed, "", w.sum.String()
	case w.sum.fresh.Machines == 0:
		why = "no request counts"
	case Worse(w.sum.baseline.Total, w.sum.baseline.Before), w.sum.history().ErrorRate() > streakBaselineRate:
		why = "the previous release has errors too: " + w.sum.String()
	case w.signals[0].harmless.blocks >= 20:
		why = "no clear result: " + w.sum.String()
	default:
		cause, why = starling.CauseLittleTraffic, "too little traffic: "+w.sum.String()
	}
	switch {
	case waited < limit && suspect: // only a change of state is an event, which `deploy` prints
		return starling.VerdictUnknown, cause, a.waitText(waited, limit) + why + "; it needs more requests"
	case waited < limit:
		return starling.VerdictMeasuring, "", a.waitText(waited, limit) + a.neededText(limit)
	case a.settings.LowTraffic == starling.LowTrafficWait:
		return starling.VerdictUnknown, cause, why
	}
	return starling.VerdictSkipped, cause, why
}

func verdict(state starling.VerdictState, reason string, r *reading) starling.MetricVerdict {
	rate := func(c counts) string {
		if c.Requests == 0 || state == starling.VerdictMeasuring {
			return ""
		}
		return strconv.FormatFloat(c.ErrorRate(), 'g', 3, 64)
	}
	old, _ := r.compared()
	return starling.MetricVerdict{State: state, Reason: reason, Value: rate(r.fresh.Total), Old: rate(old)}
}
