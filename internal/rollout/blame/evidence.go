package blame

import (
	"cmp"
	"slices"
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

	Filled, FilledDown int // see starling.Stability; only after the rollout
}

// Release describes the release that is being judged.
type Release struct {
	Auto      bool // max_failed is "auto"
	Succeeded bool // its rollout is over
	Followed  bool // a later deployment is under way, and the reports are about its goal
	WarmingUp bool // health checks may still time out
}

// Evidence merges the reports of regions, and also returns samples of the machines with problems. The Faults of each report
// must be the broken machines that its Counts still include.
func (r Release) Evidence(reports ...starling.RegionReport) (Evidence, []starling.FailureSample) {
	var n starling.Counts
	var s starling.Stability
	var samples []starling.FailureSample
	ailing := 0
	for _, region := range reports {
		samples = append(samples, region.Counts.Samples...)
		if a := region.Ailing; a == nil || OnlyMachineFaults(a.Samples) || r.WarmingUp && OnlyTimeouts(a.Samples) {
			region.Stability.Excused, region.Stability.Earlier.Unhealthy, region.Counts.Broken = 0, 0, 0 // or they would be subtracted from other regions' ailing machines
		} else {
			ailing, samples = ailing+a.Machines, append(samples, a.Samples...)
		}
		n, s = n.Add(region.Counts), s.Add(region.Stability)
		for _, g := range region.Faults {
			if r.Auto || !g.AfterStart {
				s.NotRunning += g.Failed
			}
		}
	}
	excused := r.excusedFailures(s, n.Target)
	e := Evidence{
		Targets: n.Target, Tried: n.Due - excused, Failed: max(0, n.Failed-excused),
		Unhealthy: max(0, ailing-max(s.Excused, n.Broken)), // broken machines run another release
		Crashed:   s.Crashed, Recent: s.Recent, Previous: s.Previous,
	}
	if r.Succeeded {
		e.Filled, e.FilledDown = s.Filled, s.FilledDown
	}
	if earlier := s.Earlier; r.Followed {
		s = s.Add(starling.Stability{Crashed: earlier.Crashed, Recent: earlier.Recent, Previous: earlier.Previous})
		e.Tried, e.Unhealthy, e.Crashed, e.Recent, e.Previous = n.Target-excused, e.Unhealthy+earlier.Unhealthy, s.Crashed, s.Recent, s.Previous
	}
	return e, slices.Concat(WithoutStarting(samples), samples)
}

// excusedFailures returns how many of the failed machines do not count.
func (r Release) excusedFailures(s starling.Stability, targets int) int {
	switch {
	case r.Succeeded: // the rollout has shown that the release can start
		return s.NotRunning
	case s.Inconclusive > Cap(targets): // the release may fail on every new machine
		return 0
	}
	return s.Inconclusive
}

// OnlyMachineFaults reports whether all samples of an ailment are about broken machines or missing reports, and none about the release.
func OnlyMachineFaults(samples []starling.FailureSample) bool {
	return len(samples) > 0 && !slices.ContainsFunc(samples, func(s starling.FailureSample) bool { return !s.ConcernsMachine() })
}

// OnlyTimeouts reports whether all machines that are not starting may merely be busy.
func OnlyTimeouts(samples []starling.FailureSample) bool {
	samples = WithoutStarting(samples)
	return len(samples) > 0 && !slices.ContainsFunc(samples, func(s starling.FailureSample) bool {
		return s.EffectiveCause() != starling.CauseCheckTimeout
	})
}

// WithoutStarting removes the samples of machines that are starting.
func WithoutStarting(samples []starling.FailureSample) []starling.FailureSample {
	return slices.DeleteFunc(slices.Clone(samples), func(s starling.FailureSample) bool { return s.Cause == starling.CauseStarting })
}

// Verdict is the result of Judge.
type Verdict int

// The verdicts.
const (
	Acceptable Verdict = iota
	Unhealthy          // too many machines are unhealthy, but may recover
	Failing            // too many have crashed or failed
	FillsDisks         // so many disks have filled that the release is the likely cause, but space may be freed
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
	case allowed.Auto && (e.FilledDown > afterStartCap(e.Targets) || e.Filled > 1 && 2*e.Filled >= e.Targets):
		return FillsDisks, e.Filled
	}
	return Acceptable, 0
}

// Watch follows the verdicts on one release. The zero value is ready to use.
type Watch struct {
	Patience       time.Duration // in addition to UnhealthyFor
	unhealthySince time.Time
}

// Reverts records the present verdict, and reports whether the release must be reverted. since measures the time from an
// earlier moment until now.
func (w *Watch) Reverts(v Verdict, now time.Time, since func(time.Time) time.Duration) bool {
	if v == Acceptable {
		w.unhealthySince = time.Time{}
		return false
	}
	w.unhealthySince = cmp.Or(w.unhealthySince, now)
	return v == Failing || since(w.unhealthySince) >= UnhealthyFor+w.Patience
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
