package blame

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// How long a cap may be exceeded before the deployment fails. Unresponsive and stalled machines get longer than those that
// have reported a fault, because they may return.
const (
	reportedPatience = 10 * time.Second
	lostPatience     = time.Minute
)

// RetrialFactor sets how long the replacement of a broken canary is observed, as a multiple of the time until the canary broke.
const RetrialFactor = 2

// Cap returns how many of an app's machines may be left behind: two plus 10%, and at most half. If more have a
// fault, its cause is probably not in the machines.
func Cap(machines int) int { return min(2+machines/10, machines/2) }

// afterStartCap returns how many of the machines whose turn has come may break: 5%, and at least one.
func afterStartCap(due int) int { return max(1, due/20) }

// Policy is what a deployment permits.
type Policy struct {
	MaxFailed starling.Allowance
	Recovery  bool // a rollback or a stop, which broken machines must not make fail
}

// Fleet is the sum of the regions' reports.
type Fleet struct {
	Machines int // targeted or leaving, including the broken ones
	Due      int
	Failed   int
	Groups   []starling.FaultGroup
}

// Scope selects the groups that are left behind.
type Scope int

// The scopes.
const (
	NoneBroken   Scope = iota
	SelfReported       // groups whose machines have reported the fault themselves
	Blocked            // groups whose machines have not failed, and keep trying
	AllBroken
)

// Includes reports whether a group is left behind.
func (s Scope) Includes(g starling.FaultGroup) bool {
	switch s {
	case SelfReported:
		return g.Fault != starling.FaultUnresponsive && g.Fault != starling.FaultStalled
	case Blocked:
		return !g.HasFailed()
	}
	return s == AllBroken
}

// Exclusion is the result of Exclude.
type Exclusion struct {
	Scope Scope
	// Excess says which cap is exceeded, if any.
	Excess string
	// FailAfter is set if the deployment takes no further step, and fails when the excess has lasted this long.
	// Otherwise it waits for the machines that are not in Scope.
	FailAfter time.Duration
	// Struck says that a machine has broken in a way that the release may have caused, and that "auto" tolerates it.
	// With Retrial, no other machine has tried the release yet.
	Struck, Retrial bool
}

// sum is the total of some groups.
type sum struct {
	machines, counted, due int
	afterStart             int
	damaged                int // of those: the app is down, or the disk is full
}

func (f *Fleet) sum(scope Scope) (s sum) {
	for _, g := range f.Groups {
		if !scope.Includes(g) {
			continue
		}
		s.machines += g.Machines
		s.counted += g.Target + g.Leaving.Target
		s.due += g.Due + g.Leaving.Due
		if g.AfterStart {
			s.afterStart += g.Machines
			s.damaged += g.Down
		}
		if g.AfterStart && g.Fault == starling.FaultDiskFull { // they run the release
			s.due += g.Machines
			s.damaged += g.Machines
		}
	}
	return s
}

// Exclude decides which broken machines a deployment leaves behind.
func Exclude(p Policy, f Fleet) Exclusion {
	excess, releaseSuspected := f.excess(p, AllBroken)
	blocked := f.sum(Blocked)
	switch {
	case excess == "":
		all := f.sum(AllBroken)
		struck := p.MaxFailed.Auto && !p.Recovery && all.damaged > 0
		return Exclusion{Scope: AllBroken, Struck: struck, Retrial: struck && f.Due <= all.due}
	case blocked.counted < f.Machines && !p.MaxFailed.Exceeded(f.Failed+blocked.machines, f.Machines):
		return Exclusion{Scope: Blocked}
	}
	v := Exclusion{Scope: SelfReported, Excess: excess}
	if reported, _ := f.excess(p, SelfReported); reported != "" {
		v.Scope, v.FailAfter = NoneBroken, reportedPatience
	} else if releaseSuspected {
		v.FailAfter = lostPatience
	}
	if p.Recovery {
		v.FailAfter = 0
	}
	return v
}

// excess describes the cap that the groups in scope exceed, or returns "".
func (f *Fleet) excess(p Policy, scope Scope) (text string, releaseSuspected bool) {
	s := f.sum(scope)
	working := f.Due - s.due // machines that can show that the release does no damage
	if p.MaxFailed.Auto {
		working = f.Machines - s.machines
	}
	switch {
	case !p.Recovery && (s.damaged > 0 && working <= 0 || s.afterStart > afterStartCap(f.Due)):
		return fmt.Sprintf("the release may be breaking its machines: %d broke or disappeared after it started", s.afterStart), true
	case s.counted > Cap(f.Machines):
		return fmt.Sprintf("too many machines are broken: %d of %d, and at most %d may be left behind", s.counted, f.Machines, Cap(f.Machines)), false
	}
	return "", false
}

// Apply moves the groups in scope from a region's counts to Counts.Broken. It also returns the groups that remain.
func (s Scope) Apply(n starling.Counts, region string, groups []starling.FaultGroup) (_ starling.Counts, remaining []starling.FaultGroup) {
	for _, g := range groups {
		if g.Target+g.Leaving.Target == 0 {
			continue
		}
		if !s.Includes(g) {
			remaining = append(remaining, g)
			continue
		}
		less(&n.Target, g.Target)
		less(&n.Staged, g.Staged)
		less(&n.Due, g.Due)
		less(&n.Failed, g.Failed)
		less(&n.Leaving.Target, g.Leaving.Target)
		less(&n.Leaving.Due, g.Leaving.Due)
		less(&n.Leaving.Failed, g.Leaving.Failed)
		n.Broken += g.Target + g.Leaving.Target
		for _, name := range g.Names {
			node := starling.BrokenNode{Node: name, Region: region, Role: starling.RoleMachine, Fault: g.Fault}
			if i := slices.IndexFunc(n.Samples, func(f starling.FailureSample) bool { return f.Node == name }); i >= 0 {
				node.Detail, n.Samples = n.Samples[i].Reason, slices.Concat(n.Samples[:i], n.Samples[i+1:])
			}
			n.BrokenSamples = append(slices.Clip(n.BrokenSamples), node)
		}
	}
	n.BrokenSamples = starling.FirstBroken(n.BrokenSamples)
	return n, remaining
}

// WithoutFilled moves the machines that are healthy on a disk that has filled since the release started to Counts.Broken.
func WithoutFilled(n starling.Counts, groups []starling.FaultGroup) starling.Counts {
	for _, g := range groups {
		if healthy := g.Machines - g.Target - g.Leaving.Target; g.AfterStart && g.Fault == starling.FaultDiskFull {
			for _, count := range []*int{&n.Target, &n.Staged, &n.Due, &n.Healthy} {
				less(count, healthy)
			}
			n.Broken += healthy
		}
	}
	return n
}

func less(count *int, by int) { *count = max(0, *count-by) }
