package traffic

import (
	"math"
	"time"
)

// The blocks of signal.go need more requests than a quiet site has. This test finds a release that fails a large share of a few.
const (
	sparseWindow     = 5 * time.Second // as long as a burst of errors
	sparseOddsFactor = 16
	sparseMinRate    = 0.05 // the release is compared with at least this rate, so that about a fifth of its requests must fail
	sparseEvidence   = 1000
	sparseMinWindows = 3 // that have failed

	suspectFailures = 2
	suspectShare    = 0.1 // of the requests, and suspectRatio times as many as the previous release
	suspectRatio    = 4

	plainFailures, plainShare = 3, 0.4 // without await_visitors, the least number and share of failed requests
)

// sparse counts the requests of each sparseWindow as one trial, so that neither a burst nor one client can decide.
type sparse struct {
	opened        time.Time
	open, windows sample
}

// newFailures omits routes that were failing or missing before.
func newFailures(c counts) sample {
	return sample{float64(max(0, c.Errors-c.UsualErrors)), float64(Unserved(c).Requests)}
}

func (s *sparse) observe(c counts, now time.Time) {
	if s.open.trials == 0 {
		s.opened = now
	}
	if s.open = s.open.add(newFailures(c)); now.Sub(s.opened) >= sparseWindow {
		s.windows, s.open = s.windows.add(sample{s.open.rate(), 1}), sample{}
	}
}

// failsManyOfFew compares the share of failed requests since the release's start with that of the previous release.
// Harm is shown when its likelihood ratio reaches evidence.
func (c *comparison) failsManyOfFew(evidence float64) finding {
	fresh, history, baseline := newFailures(c.sum.fresh.Total), errorsOf(c.sum.history()), errorsOf(c.sum.baseline.Total)
	many := fresh.events >= suspectFailures && fresh.rate() >= max(suspectShare, suspectRatio*max(history.lowerRate(), baseline.lowerRate()))
	holds := c.awaits || fresh.events >= plainFailures && fresh.rate() >= plainShare
	if c.signals[0].untestable || !many || !holds {
		return nothing
	}
	w, rate := c.sparse.windows, max(sparseMinRate, history.add(baseline).upperRate(), baseline.rate())
	if w.events >= sparseMinWindows && w.logRatio(rate, sparseOddsFactor) >= math.Log(evidence) {
		return shown
	}
	return suspected
}

// likelyFailsMany decides at the end of a wave's wait, and so needs only more evidence for harm than against it.
func (c *comparison) likelyFailsMany() bool { return c.failsManyOfFew(1) == shown }
