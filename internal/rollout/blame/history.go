package blame

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	startWithoutCheck = time.Minute // the default of health.deadline

	// A release is judged by its crashes within recentWindow. Its running time is reported in doubling steps from
	// minRunningTime, so that time alone changes a report only five times.
	recentWindow     = 10 * time.Minute
	minRunningTime   = 30 * time.Second
	maxRecentCrashes = 100

	// A release without crashes counts as better than its predecessor once the predecessor would have had this many crashes in
	// the same time (95% confidence).
	missingCrashes = 3
)

// Machine is the present state of an app on a machine.
type Machine struct {
	Goal    *starling.Goal
	Running *starling.Goal // nil: none

	Disk starling.NodeFault // the result of the self-test

	Suspended  bool // the app is not expected to run: the machine is booting, drained or not a target
	Up         bool // Running is healthy
	Recovering bool // Running passes its check, but has crashed too recently to be healthy

	GoingBack bool // the goal is a revert or a rollback
	Due       bool // the goal's rollout has reached the machine
	Staged    bool // the goal's release is on disk
	Untried   bool // no earlier release has run or failed here
}

// History is what a machine remembers about an app's starts and crashes. The zero value is ready to use, and copies are independent.
type History struct {
	now     time.Time
	machine Machine

	arrivedAt time.Time // when the app was last suspended; zero once it has started, or has had the time to
	passedAt  time.Time // when the app last passed its check
	newcomer  bool      // the machine was untried when it got the goal

	current, previous run
	early             run // crashes of a release whose switch is not complete
}

// run is the time that one release has spent on the machine.
type run struct {
	goal    *starling.Goal
	length  time.Duration
	crashes int64
	recent  []time.Time // of crashes, oldest first

	diskWorked bool // at some time
}

func (r *run) isOf(g *starling.Goal) bool { return r.goal != nil && r.goal.Deployment == g.Deployment }

func (r *run) rate() starling.CrashRate {
	return starling.CrashRate{Crashes: r.crashes, Seconds: int64(r.length / time.Second)}
}

// after returns r with the record of its predecessor added, if r had no crash but was too brief to show an improvement.
// Otherwise two deployments in quick succession would make the app's usual crashes look new.
func (r *run) after(earlier run) run {
	out := *r
	if r.crashes == 0 && float64(earlier.crashes)*r.length.Seconds() < missingCrashes*earlier.length.Seconds() {
		out.crashes, out.length = earlier.crashes, r.length+earlier.length
	}
	return out
}

// Observe must be called with the machine's state after every change, and about once a second. m.Goal must not be nil.
func (h *History) Observe(m Machine, now time.Time) {
	was := h.machine
	if was.Running != nil {
		h.current.length += max(0, now.Sub(h.now))
	}
	if was.Up || was.Recovering {
		h.passedAt = now
	}
	h.machine, h.now = m, now
	if was.Goal == nil || was.Goal.Generation != m.Goal.Generation {
		h.newcomer = m.Untried
	}
	if m.Running != nil && !h.current.isOf(m.Running) {
		h.switchTo(m.Running)
	}
	for len(h.current.recent) > 0 && now.Sub(h.current.recent[0]) > recentWindow {
		h.current.recent = h.current.recent[1:]
	}
	h.current.diskWorked = h.current.diskWorked || m.Disk == ""
	switch {
	case h.broken(): // after the repair, the app has its start time to recover
		h.arrivedAt = now
	case m.Up, m.Running == nil && !replacesRelease(m.Goal):
		h.arrivedAt = time.Time{}
	case m.Suspended, was.Suspended:
		h.arrivedAt = now
	case !m.Recovering && !h.withinStartTime(h.arrivedAt):
		h.arrivedAt = time.Time{}
	}
}

// replacesRelease reports whether the goal's targets ran a release before it. If so, a target that has no release is new.
func replacesRelease(g *starling.Goal) bool { return !g.Previous.IsZero() && len(g.Former) == 0 }

func (h *History) switchTo(g *starling.Goal) {
	if old := h.current.goal; old != nil && old.Artifact == g.Previous && !h.machine.GoingBack && !g.Doubts(old) {
		h.previous = h.current.after(h.previous) // only a proven release excuses crashes
	}
	var next run
	if h.early.isOf(g) {
		next = h.early
	}
	next.goal = g
	h.current, h.early, h.passedAt = next, run{}, h.now
}

// Crash records an unexpected exit of a release that has passed its trial.
func (h *History) Crash(release *starling.Goal, now time.Time) {
	if h.withinStartTime(h.arrivedAt) { // for example, its database has not started yet
		return
	}
	r := &h.current
	if !r.isOf(release) {
		if r = &h.early; !r.isOf(release) {
			*r = run{goal: release}
		}
	}
	h.arrivedAt = time.Time{}
	r.crashes++
	r.recent = append(slices.Clip(r.recent[max(0, len(r.recent)+1-maxRecentCrashes):]), now)
}

func (h *History) withinStartTime(since time.Time) bool {
	if since.IsZero() {
		return false
	}
	var longest time.Duration
	for _, p := range cmp.Or(h.machine.Running, h.machine.Goal).Deploy.Parts() {
		if check := p.Deploy.Health; check != nil {
			longest = max(longest, check.Deadline.D())
		}
	}
	return h.now.Sub(since) < cmp.Or(longest, startWithoutCheck)
}

func (h *History) compares() bool {
	return h.machine.Goal != nil && h.machine.Goal.Deploy.Strategy.MaxFailed == starling.MaxFailedAuto
}

func (h *History) broken() bool { return h.machine.Disk != "" && IgnoresBroken(&h.machine.Goal.Deploy) }

func (h *History) arriving() bool { return !h.arrivedAt.IsZero() }

// restarting reports whether the release is down because of a crash that is compared with the previous release's.
// One that does not come up again in time is unhealthy, however often its predecessor crashed.
func (h *History) restarting() bool {
	crashes := h.current.recent
	if !h.compares() || h.machine.Up {
		return false
	}
	return h.machine.Recovering || len(crashes) > 0 && h.withinStartTime(crashes[len(crashes)-1]) && h.withinStartTime(h.passedAt)
}

// Starting reports whether the app cannot be expected to answer yet, so that its requests say nothing about the release.
func (h *History) Starting() bool {
	return h.broken() || !h.machine.Recovering && (h.arriving() || h.restarting())
}

// Qualify sets the Stability of the machine's report on its goal, which says whether its problems count against the release.
func (h *History) Qualify(r *starling.MachineReport) {
	m, s := &h.machine, &r.Stability
	runs := m.Running != nil && m.Running.Generation == m.Goal.Generation
	waits := !runs && !m.Due && m.Running != nil && m.Running.Artifact == m.Goal.Previous
	excused := h.arriving() || h.restarting()
	var own starling.EarlierRelease // the evidence against the running release
	if own.Unhealthy = oneIf(r.Ailing && r.Previous && !excused); h.compares() && !h.broken() {
		own.Recent, own.Previous, own.Crashed = h.Recent(), h.previous.rate(), oneIf(len(h.current.recent) > 0)
	}
	if waits {
		s.Earlier = own
	}
	if filled := h.broken() && m.Disk == starling.FaultDiskFull && h.current.diskWorked; filled && (runs || waits) {
		s.Filled, s.FilledDown = 1, oneIf(r.Ailing)
	}
	if r.State == starling.MachineFailed {
		if evidence := m.Goal.Doubts(m.Running) && (r.Ailing || m.GoingBack); !runs && r.Fault == "" && !evidence {
			arrived := h.newcomer && m.Running == nil && replacesRelease(m.Goal)
			s.NotRunning, s.Inconclusive = 1, oneIf(arrived || h.compares() && !m.Staged)
		}
		return
	}
	if runs {
		s.Recent, s.Previous, s.Crashed = own.Recent, own.Previous, own.Crashed
		if m.Recovering && usual(s.Recent, s.Previous) { // a wave would wait in vain for the crashes to end
			r.State = starling.MachineHealthy
		}
	}
	s.Excused = oneIf(r.Ailing && (!runs || excused))
	if m.Due && r.State != starling.MachineHealthy && r.Fault == "" && !m.Goal.Deploy.Upgrade && !h.broken() {
		s.Starting = oneIf(h.arriving() && (runs || h.compares()))
		s.Interrupted = max(s.Starting, oneIf(runs && r.Ailing && h.compares()))
	}
}

// Recent returns the running release's recent crashes. It is zero unless max_failed is "auto".
func (h *History) Recent() starling.CrashRate {
	if !h.compares() {
		return starling.CrashRate{}
	}
	length := minRunningTime
	for length < min(h.current.length, recentWindow) {
		length *= 2
	}
	return starling.CrashRate{Crashes: int64(len(h.current.recent)), Seconds: int64(min(length, recentWindow) / time.Second)}
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
