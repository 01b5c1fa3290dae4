package traffic

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// rules say how an analysis treats evidence that a good release can produce too.
//
// With lenient rules, such evidence holds a wave for a limited time, or is ignored. They are for apps without
// starling.JudgesTrafficStrictly, whose deployments were written for an analysis that knew neither 4xx nor probes.
type rules struct {
	strict bool
	// Of requests to a release that has served none: so many hold its wave, and so many fail it after longestWait.
	unservedToHold, unservedToFail int64

	cautious bool // max_failed is "auto"
	awaits   bool // await_visitors is set
}

func strictRules() rules  { return rules{strict: true, unservedToHold: 1, unservedToFail: 3} }
func lenientRules() rules { return rules{unservedToHold: 2, unservedToFail: streakErrors} }

// cautionFactor divides the rate of false alarms for rising rates. It takes at least two more blocks of evidence.
const cautionFactor = 20

// evidenceNeeded returns the evidence that shows a risen rate at the level alpha.
func (r rules) evidenceNeeded(alpha float64) float64 {
	if r.cautious {
		return max(1/alpha, min(cautionFactor/alpha, maxEvidence/4)) // one alternative alone must be able to reach it
	}
	return 1 / alpha
}

// excuseRefusals counts the refusals that the new release may intend, such as those of a new login, as successes.
func (r *reading) excuseRefusals() {
	c := &r.fresh.Total
	r.excused = c.Refused - c.Unrecognized
	c.ClientErrors, c.Refused = c.ClientErrors-r.excused, c.Unrecognized
}

// unexcused returns the new release's counts as they were reported. Only those compare with the previous release's refusals.
func (r *reading) unexcused() counts {
	c := r.fresh.Total
	c.ClientErrors, c.Refused = c.ClientErrors+r.excused, c.Refused+r.excused
	return c
}

// asLogged returns reports in which probes are requests, and 4xx are successes. Neither is timed, so a region in which
// they are most of the deployment's requests has no latency to compare with.
func asLogged(reports map[string]*starling.TrafficReport, deployment string) map[string]*starling.TrafficReport {
	out := make(map[string]*starling.TrafficReport, len(reports))
	for region, report := range reports {
		if out[region] = nil; report == nil {
			continue
		}
		recent, releases := report.Of(deployment).Recent.AsLogged(), slices.Clone(report.Releases)
		for i := range releases {
			t := &releases[i]
			t.Total, t.Recent, t.Before, t.RateBefore = t.Total.AsLogged(), t.Recent.AsLogged(), t.Before.AsLogged(), 0
			if 2*recent.Timed() < recent.Requests {
				t.Before.Latency = nil
			}
		}
		out[region] = &starling.TrafficReport{Stream: report.Stream, Releases: releases}
	}
	return out
}

// cannotWait reports whether visitors have not decided a wave within its patience, or within half of the spare time.
// The other half is left to the rest of the deployment.
func (w *wave) cannotWait(state starling.VerdictState, now time.Time) bool {
	return state == starling.VerdictUnknown || state == starling.VerdictMeasuring && now.Sub(w.began) >= w.Spare
}

// unrecognizedProbes describes a release that still answers the balancer's probes with 400 or 404, or returns "".
// One that is merely not ready answers otherwise.
func (a *Analysis) unrecognizedProbes() string {
	for _, region := range a.regionNames() {
		b := &a.regions[region].balancer
		if p := b.failing.fresh.Total; b.probesFail() == shown && 2*p.UnrecognizedProbes > p.FailedProbes {
			return "in region " + region + ", " + b.describeProbes()
		}
	}
	return ""
}
