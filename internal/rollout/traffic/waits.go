package traffic

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A wave ends before its patience is over if no machine gets a request for this long.
const (
	quietIfUnused = 2 * time.Second // there was no traffic before the rollout either
	quietIfUsed   = 15 * time.Second

	minSteadyRate = 0.2 // requests per second, at which an app is in use although its history is short
)

// BriefWait is the mean wait of waves that get too few requests for a verdict; see starling.TrafficAnalysis.WaitsBriefly.
// Waiting in the last wave protects no other machines. That wave only waits long enough to measure its rate of requests, and
// the first wave gets the rest of its time.
const (
	BriefWait      = 15 * time.Second
	briefLastWait  = 4 * time.Second
	briefFirstWait = 2*BriefWait - briefLastWait

	verdictRequests = 400 // to pass, if none fails
	briefRequests   = 30  // end a brief wait: without a failure, they show less than 10% of errors with 95% confidence
)

// longestWait bounds a wave with LowTrafficContinue whose evidence points to harm without showing it. It outlasts the minute after which
// the proxy counts an unanswered request as an error.
func longestWait(t *starling.TrafficAnalysis) time.Duration {
	return t.WarmUp.D() + 3*max(t.Patience.D(), 30*time.Second)
}

// waitLimit returns how long the wave waits for a verdict in all, as far as is known now. It is zero once nothing is worth waiting for.
func (a *Analysis) waitLimit(suspect bool, now time.Time) time.Duration {
	switch longest := longestWait(a.settings); {
	case a.anyRegion((*comparison).alarming):
		return longest
	case suspect: // half of the spare time is left to the rest of the deployment
		return max(a.ordinaryWait(now), min(longest, (now.Sub(a.wave.began)+a.wave.Spare)/2))
	}
	return a.ordinaryWait(now)
}

// ordinaryWait is the waitLimit of a wave that is not suspect.
func (a *Analysis) ordinaryWait(now time.Time) time.Duration {
	w, patience := &a.wave, a.settings.Patience.D()
	switch quiet := now.Sub(w.lastRequest) >= quietIfUsed; {
	case a.settings.WaitsBriefly() && w.failsMoreThanBefore() && (w.awaits || !quiet):
		return patience
	case quiet:
		return 0
	case w.lastRequest.Equal(w.began) && !w.expectsRequests():
		if a.healthWindow >= quietIfUnused && w.allReportQuiet() {
			return 0
		}
		return min(patience, quietIfUnused)
	case !a.settings.WaitsBriefly(), w.verdictComesWithin(patience, now):
		return patience
	case served(w.sum.fresh.Total) >= briefRequests:
		return 0
	case w.Index == 0 && !w.Last:
		return briefFirstWait
	case w.Index > 0 && w.Last:
		return briefLastWait
	}
	return BriefWait
}

// verdictComesWithin extrapolates the wave's rate of requests. It leaves a fifth of the time for incomplete blocks and slow requests.
func (w *wave) verdictComesWithin(limit time.Duration, now time.Time) bool {
	rate := float64(w.sum.fresh.Total.Requests) / max(1, now.Sub(w.began).Seconds())
	return rate*0.8*limit.Seconds() >= verdictRequests
}

// failsMoreThanBefore reports whether the wave's share of errors would be harmful, however few they are.
func (w *wave) failsMoreThanBefore() bool {
	return newFailures(w.sum.fresh.Total).rate() > errorLimits(w.sum.history().ErrorRate()).harmful
}

// allReportQuiet reports whether every machine of the wave has sent its counts, and none has an unanswered request.
// A new leader lacks the counts at first.
func (w *wave) allReportQuiet() bool {
	return w.sum.fresh.Machines >= w.Healthy && w.sum.fresh.Waiting == 0
}

// expectsRequests reports whether visitors, or the first probe of a load balancer, are worth waiting for.
func (w *wave) expectsRequests() bool {
	fresh, earlier := &w.sum.fresh, w.sum.history().Requests
	switch {
	case fresh.Before.Probes >= minFailedProbes && fresh.Recent.Probes == 0:
		return true
	case w.awaits && earlier > 1 && (fresh.RateBefore > 0 || w.sum.baseline.Recent.Requests > 0):
		return true
	}
	return earlier >= minTimedHistory || fresh.Recent.Requests > 0 || fresh.RateBefore >= minSteadyRate
}

// waitText begins the reason of a wave that is measuring.
func (a *Analysis) waitText(waited, limit time.Duration) string {
	end := "of at most " + limit.Round(time.Second).String()
	if a.settings.LowTraffic == starling.LowTrafficWait {
		end = "of the time until the deadline"
	}
	return fmt.Sprintf("checking its requests for errors and delays; after %s %s, ", waited.Truncate(time.Second), end)
}

// neededText says how many requests a wave has and needs.
func (a *Analysis) neededText(limit time.Duration) string {
	text := fmt.Sprintf("it has %d, and a verdict needs about %d", a.wave.sum.fresh.Total.Requests, verdictRequests)
	if a.settings.WaitsBriefly() && limit > quietIfUnused && limit < a.settings.Patience.D() {
		text += fmt.Sprintf("; at this rate, %d end the wait, and a higher rate can extend it to %s", briefRequests, a.settings.Patience.D())
	}
	return text
}
