package blame

import (
	"math"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	toleratedFactor = 2           // times the previous release's crash rate
	minRate         = 1.0 / 86400 // crashes per second on one machine that any release may have

	// Crashes count as widespread if they affect one machine in widespreadOneIn. That is half of a tenth, to allow for machines
	// that join or leave.
	widespreadOneIn = 20
	// unseenCrashes are added to the previous release's crashes if few machines have problems, because a short history without
	// crashes does not show that its rate is low.
	unseenCrashes = 4

	// A release is worse than the previous one if the probability of its number of crashes, at the tolerated rate, is below these.
	significance           = 1e-4
	significanceEverywhere = 1e-2 // if it has crashed on all of the app's machines
)

// worseThanPrevious implements max_failed = "auto". down is the number of machines that have failed or are unhealthy.
func (e Evidence) worseThanPrevious(down int) bool {
	if tenthOrMore(down, e.Tried) {
		return true
	}
	limit := significance
	if e.Crashed >= e.Targets {
		limit = significanceEverywhere
	}
	if e.Crashed*widespreadOneIn >= e.Tried && chance(e.Recent, e.Previous) < limit {
		return true
	}
	// Each machine counts once here, so that a crash loop on one of many reverts nothing.
	// Each tried machine counts as having run for at least minRunningTime.
	machines := starling.CrashRate{Crashes: int64(e.Crashed + down), Seconds: max(e.Recent.Seconds, int64(e.Tried)*int64(minRunningTime.Seconds()))}
	e.Previous.Crashes += unseenCrashes
	return chance(machines, e.Previous) < significance
}

func tenthOrMore(part, all int) bool { return part > 0 && 10*part >= all }

// usual reports whether the previous release's crashes on one machine explain the recent ones.
func usual(recent, previous starling.CrashRate) bool {
	return previous.Crashes > 0 && chance(recent, previous) >= significanceEverywhere
}

// chance returns an upper bound of the probability that a release at the tolerated rate has at least the observed crashes.
// It bounds the tail of the Poisson distribution by a geometric series.
func chance(observed, previous starling.CrashRate) float64 {
	rate := max(minRate, toleratedFactor*float64(previous.Crashes)/float64(max(1, previous.Seconds)))
	n, mean := float64(observed.Crashes), rate*float64(observed.Seconds)
	if n <= mean {
		return 1
	}
	logFactorial, _ := math.Lgamma(n + 1)
	return math.Exp(n*math.Log(mean)-mean-logFactorial) / (1 - mean/(n+1))
}
