package blame

import (
	"cmp"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// UnhealthyFor is how long too many machines must be unhealthy before a release fails.
const UnhealthyFor = 10 * time.Second

// Evidence is what counts against a release.
type Evidence struct {
	Targets int
	Tried   int // machines whose turn has come

	Failed    int
	Unhealthy int // not including Failed
	Crashed   int // may also be failed or unhealthy

	Recent, Previous starling.CrashRate
}

// InRollout returns the evidence of a deployment that has not succeeded. ailing is the number of ailing machines.
// Inconclusive failures count if there are more than maxInconclusive, because the release may fail on every new machine.
func InRollout(n *starling.Counts, ailing int, s starling.Stability, maxInconclusive int) Evidence {
	if s.Inconclusive > maxInconclusive {
		return evidence(n, ailing, s, 0)
	}
	return evidence(n, ailing, s, s.Inconclusive)
}

// AfterRollout returns the evidence of a deployment that has succeeded. That has shown that the release can start, so a
// machine that cannot switch to it does not count.
func AfterRollout(n *starling.Counts, ailing int, s starling.Stability) Evidence {
	return evidence(n, ailing, s, s.NotRunning)
}

func evidence(n *starling.Counts, ailing int, s starling.Stability, excusedFailures int) Evidence {
	return Evidence{
		Targets: n.Target, Tried: n.Due - excusedFailures, Failed: max(0, n.Failed-excusedFailures),
		Unhealthy: max(0, ailing-max(s.Excused, n.Broken)), // broken machines run another release
		Crashed:   s.Crashed, Recent: s.Recent, Previous: s.Previous,
	}
}

// Verdict is the result of Judge.
type Verdict int

// The verdicts.
const (
	Acceptable Verdict = iota
	Unhealthy          // too many machines are unhealthy, but may recover
	Failing            // too many have crashed or failed
)

// Judge applies max_failed. It also returns the number of machines on which the verdict rests.
func (e Evidence) Judge(allowed starling.Allowance) (Verdict, int) {
	exceeded := func(down int) bool {
		if allowed.Auto {
			return e.worseThanPrevious(down)
		}
		return allowed.Exceeded(max(e.Crashed, down), e.Targets)
	}
	switch {
	case exceeded(e.Failed):
		return Failing, max(e.Crashed, e.Failed)
	case exceeded(e.Failed + e.Unhealthy):
		return Unhealthy, max(e.Crashed, e.Failed+e.Unhealthy)
	}
	return Acceptable, 0
}

// Watch follows the verdicts on one release. The zero value is ready to use.
type Watch struct{ unhealthySince time.Time }

// Reverts takes the present verdict, and reports whether the release must be reverted. since returns the time that has passed.
func (w *Watch) Reverts(v Verdict, now time.Time, since func(time.Time) time.Duration) bool {
	if v == Acceptable {
		*w = Watch{}
		return false
	}
	w.unhealthySince = cmp.Or(w.unhealthySince, now)
	return v == Failing || since(w.unhealthySince) >= UnhealthyFor
}

// Settled is Counts.Settled, except that it does not wait for interrupted machines if they are fewer than a tenth.
// A large fleet always has some.
func Settled(n starling.Counts, s starling.Stability) bool {
	if !tenthOrMore(s.Interrupted, n.Due) {
		n.Due -= s.Interrupted
	}
	return n.Settled()
}

// OnlyStarting reports whether all machines that a wave waits for are within the time that they may take to start.
func OnlyStarting(n starling.Counts, s starling.Stability) bool {
	n.Due -= s.Starting
	return s.Starting > 0 && n.Settled()
}
