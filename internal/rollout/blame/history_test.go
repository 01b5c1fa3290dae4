package blame

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestABriefReleaseKeepsItsPredecessorsCrashRate(t *testing.T) {
	type rate = starling.CrashRate
	hourly, brief := rate{Crashes: 24, Seconds: 86400}, rate{Seconds: 100}
	for name, c := range map[string]struct {
		releases []rate
		want     rate
	}{
		"brief":              {[]rate{hourly, brief, brief}, rate{Crashes: 24, Seconds: 86600}},
		"long enough":        {[]rate{hourly, {Seconds: 20000}}, rate{Seconds: 20000}},
		"ended a crash loop": {[]rate{{Crashes: 20, Seconds: 200}, brief}, brief},
		"rollback":           {[]rate{{Seconds: 900}, {Crashes: 1, Seconds: 300}, brief}, rate{Seconds: 1000}},
		"on trial":           {[]rate{{Seconds: 900}, {Crashes: 3, Seconds: 60}}, rate{Seconds: 900}},
		"has its own rate":   {[]rate{{Seconds: 86400}, {Crashes: 2, Seconds: 100}}, rate{Crashes: 2, Seconds: 100}},
	} {
		var h History
		now := time.Unix(1e9, 0)
		for i, r := range append(c.releases, rate{}) {
			g := &starling.Goal{Deployment: fmt.Sprint("d", i), Artifact: starling.Digest{byte(i + 1)}, Previous: starling.Digest{byte(i)}}
			g.Deploy.Strategy.MaxFailed = starling.MaxFailedAuto
			if g.Generation.Sequence = uint64(i + 1); name == "on trial" {
				g.TrialSince.Sequence = 2
			}
			h.Observe(Machine{Goal: g, Running: g, Up: true, GoingBack: name == "rollback" && i == 2}, now)
			for range r.Crashes {
				h.Crash(g, now)
			}
			now = now.Add(time.Duration(r.Seconds) * time.Second)
		}
		report := starling.MachineReport{State: starling.MachineHealthy}
		if h.Qualify(&report); report.Stability.Previous != c.want {
			t.Errorf("%s: got %+v, want %+v", name, report.Stability.Previous, c.want)
		}
	}
}

// app passes a machine's state to a History.
type app struct {
	History
	Machine
	clock time.Time
}

// release returns the nth release of an app with max_failed = "auto".
func release(n byte) *starling.Goal {
	g := &starling.Goal{
		Deployment: fmt.Sprint("d", n), Generation: starling.Generation{Epoch: 1, Sequence: uint64(n)},
		Artifact: starling.Digest{n}, Previous: starling.Digest{n - 1},
	}
	g.Deploy.Strategy.MaxFailed = starling.MaxFailedAuto
	return g
}

func newApp(m Machine) *app {
	a := &app{Machine: m, clock: time.Unix(1e9, 0)}
	a.wait(0)
	return a
}

func healthy(g *starling.Goal) Machine {
	return Machine{Goal: g, Running: g, Up: true, Due: true, Staged: true}
}

// booted returns an app whose machine has just ended its suspension.
func booted(goal, running *starling.Goal) *app {
	a := newApp(Machine{Goal: goal, Running: running, Suspended: true, Due: true})
	a.Suspended = false
	a.wait(time.Hour)
	return a
}

func (a *app) wait(d time.Duration) {
	a.clock = a.clock.Add(d)
	a.Observe(a.Machine, a.clock)
}

func (a *app) crash(g *starling.Goal, times int) {
	for range times {
		a.Crash(g, a.clock)
	}
}

// run switches to a release, which crashes at once and then runs for a time.
func (a *app) run(g *starling.Goal, crashes int, d time.Duration) {
	a.Machine = healthy(g)
	a.wait(0)
	a.crash(g, crashes)
	a.wait(d)
}

func (a *app) qualified(r starling.MachineReport) starling.MachineReport {
	a.Qualify(&r)
	return r
}

func (a *app) stability() starling.Stability {
	return a.qualified(starling.MachineReport{State: starling.MachineHealthy}).Stability
}

func TestZeroHistory(t *testing.T) {
	var h History
	h.Crash(release(1), time.Unix(1e9, 0))
	if h.Starting() || h.Recent() != crashes(0, 0) {
		t.Errorf("starting: %t, recent: %+v", h.Starting(), h.Recent())
	}
}

func TestRunningTimeIsReportedInDoublingSteps(t *testing.T) {
	for seconds, want := range map[time.Duration]int64{0: 30, 30: 30, 31: 60, 60: 60, 61: 120, 121: 240, 480: 480, 481: 600, 86400: 600} {
		a := newApp(healthy(release(1)))
		if a.wait(seconds * time.Second); a.Recent() != crashes(0, want) {
			t.Errorf("after %d s: %+v, want %d s", seconds, a.Recent(), want)
		}
	}
}

func TestRecentCrashesAreTheLastHundredInTenMinutes(t *testing.T) {
	g := release(1)
	a := newApp(healthy(g))
	for i, c := range []struct {
		crashes int
		wait    time.Duration
		want    int64
	}{{2, time.Minute, 2}, {1, 9 * time.Minute, 3}, {0, 1, 1}, {99, 0, 100}, {1, 0, 100}, {0, 10 * time.Minute, 100}, {0, 1, 0}} {
		a.crash(g, c.crashes)
		if a.wait(c.wait); a.Recent().Crashes != c.want {
			t.Errorf("step %d: %d crashes, want %d", i, a.Recent().Crashes, c.want)
		}
	}
	if a.run(release(2), 0, 0); a.stability().Previous != crashes(103, 1200) {
		t.Errorf("the release's whole record is %+v", a.stability().Previous)
	}
}

func TestCopiesOfAHistoryAreIndependent(t *testing.T) {
	g := release(1)
	a := newApp(healthy(g))
	a.crash(g, 3)
	b := *a
	a.crash(g, 1)
	b.wait(time.Minute)
	b.crash(g, 1)
	if a.wait(10*time.Minute + 1); a.Recent().Crashes != 0 {
		t.Errorf("it has the copy's crash: %+v", a.Recent())
	}
}

func TestWhichReleaseCrashesBelongTo(t *testing.T) {
	const s = time.Second
	first, second, third := release(1), release(2), release(3)
	for name, c := range map[string]struct {
		events           func(*app) // after the first release has crashed twice in 100 s
		recent, previous starling.CrashRate
	}{
		"no switch": {func(*app) {}, crashes(2, 120), crashes(0, 0)},
		"a switch":  {func(a *app) { a.run(second, 1, 0) }, crashes(1, 30), crashes(2, 100)},
		"a clock that steps back": {func(a *app) {
			a.wait(-50 * s)
			a.run(second, 0, 0)
		}, crashes(0, 30), crashes(2, 100)},
		"time without a release": {func(a *app) {
			a.Running = nil
			a.wait(10 * s)
			a.wait(time.Hour)
			a.run(second, 0, 0)
		}, crashes(0, 30), crashes(2, 110)},
		"a release that the goal does not follow": {func(a *app) { a.run(third, 0, 0) }, crashes(0, 30), crashes(0, 0)},
		"a reverted release is no baseline": {func(a *app) {
			a.run(second, 5, 10*s)
			a.run(first, 0, 0)
		}, crashes(0, 30), crashes(2, 100)},
		"the restored one is": {func(a *app) {
			a.run(second, 5, 10*s)
			a.run(first, 1, 20*s)
			a.run(second, 0, 0)
		}, crashes(0, 30), crashes(1, 20)},
		"too brief to miss three crashes": {func(a *app) {
			a.run(second, 0, 149*s)
			a.run(third, 0, 0)
		}, crashes(0, 30), crashes(2, 249)},
		"long enough to miss three": {func(a *app) {
			a.run(second, 0, 150*s)
			a.run(third, 0, 0)
		}, crashes(0, 30), crashes(0, 150)},
		"a brief release with a crash": {func(a *app) {
			a.run(second, 1, 10*s)
			a.run(third, 0, 0)
		}, crashes(0, 30), crashes(1, 10)},
		"crashes during a switch": {func(a *app) { a.crash(second, 3) }, crashes(2, 120), crashes(0, 0)},
		"count once it is complete": {func(a *app) {
			a.crash(third, 1)
			a.crash(second, 3)
			a.run(second, 0, 0)
		}, crashes(3, 30), crashes(2, 100)},
		"but not for another release": {func(a *app) {
			a.crash(third, 1)
			a.run(second, 0, 0)
		}, crashes(0, 30), crashes(2, 100)},
		"nor for a later attempt": {func(a *app) {
			a.crash(second, 3)
			a.run(second, 0, 0)
			a.run(first, 0, 0)
			a.run(second, 0, 0)
		}, crashes(0, 30), crashes(2, 100)},
	} {
		a := newApp(healthy(first))
		a.run(first, 2, 100*s)
		c.events(a)
		want := starling.Stability{Crashed: int(min(1, c.recent.Crashes)), Recent: c.recent, Previous: c.previous}
		if got := a.stability(); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestTimeToStart(t *testing.T) {
	check := func(d time.Duration) *starling.Health { return &starling.Health{Deadline: starling.Duration(d)} }
	quick, slow := release(2), release(3)
	quick.Deploy.Health = check(20 * time.Second)
	slow.Deploy.Processes = map[string]starling.Process{"a": {Health: check(time.Second)}, "b": {Health: check(5 * time.Minute)}, "c": {}, "d": {Health: check(time.Minute)}}
	for name, c := range map[string]struct {
		goal, running *starling.Goal
		want          time.Duration
	}{
		"without a check":            {release(1), release(1), time.Minute},
		"the running release's":      {slow, quick, 20 * time.Second},
		"the goal's if nothing runs": {quick, nil, 20 * time.Second},
		"the slowest process's":      {slow, slow, 5 * time.Minute},
	} {
		a := booted(c.goal, c.running)
		if a.wait(c.want - 1); !a.Starting() {
			t.Errorf("%s: it ends before %s", name, c.want)
		}
		if a.wait(1); a.Starting() {
			t.Errorf("%s: it lasts beyond %s", name, c.want)
		}
	}
}

func TestWhenAnAppIsStarting(t *testing.T) {
	g, moved, fixed := release(2), release(2), release(2)
	moved.Former = []string{"role == db"}
	fixed.Deploy.Strategy.MaxFailed = "5%"
	down := Machine{Goal: g, Running: g}
	recovering := Machine{Goal: g, Running: g, Recovering: true}
	suspended := Machine{Goal: g, Running: g, Suspended: true}
	for name, c := range map[string]struct {
		states []Machine // a minute apart
		want   bool
	}{
		"never suspended":                {[]Machine{down}, false},
		"suspended":                      {[]Machine{suspended}, true},
		"just resumed":                   {[]Machine{suspended, down}, true},
		"up since":                       {[]Machine{suspended, healthy(g)}, false},
		"recovering answers requests":    {[]Machine{suspended, recovering}, false},
		"a machine that arrives":         {[]Machine{{Goal: g, Suspended: true}}, true},
		"the app's first release":        {[]Machine{{Goal: release(1), Suspended: true}}, false},
		"an app that moves to a machine": {[]Machine{{Goal: moved, Suspended: true}}, false},
	} {
		a := newApp(c.states[0])
		for _, a.Machine = range c.states[1:] {
			a.wait(time.Minute)
		}
		if a.Starting() != c.want {
			t.Errorf("%s: starting: %t", name, a.Starting())
		}
	}
	for name, c := range map[string]struct {
		state Machine
		after time.Duration // the last crash
		want  bool
	}{
		"down":            {down, time.Minute - 1, true},
		"down for longer": {down, time.Minute, false},
		"up":              {healthy(g), 0, false},
		"recovering":      {recovering, 0, false},
		"not compared":    {Machine{Goal: fixed, Running: fixed}, 0, false},
	} {
		a := newApp(healthy(g))
		a.run(g, 1, 2*time.Minute)
		a.crash(g, 1)
		a.Machine = c.state
		if a.wait(c.after); a.Starting() != c.want {
			t.Errorf("crashed, then %s: starting: %t", name, a.Starting())
		}
	}
}

func TestCrashesAfterABootCountOnceTheTimeToStartHasPassed(t *testing.T) {
	g := release(2)
	g.Deploy.Strategy.MaxFailed = "5%"
	a := booted(g, g)
	a.crash(g, 1)
	a.Recovering = true
	a.wait(time.Hour)
	ailing := starling.MachineReport{State: starling.MachineActivating, Ailing: true}
	if got := a.qualified(ailing).Stability; got != (starling.Stability{Interrupted: 1, Starting: 1, Excused: 1}) {
		t.Errorf("while it recovers from a crash at its start: %+v", got)
	}
	a.crash(g, 1)
	if got := a.qualified(ailing).Stability; got != (starling.Stability{}) {
		t.Errorf("after a later crash: %+v", got)
	}
	if a.run(release(3), 0, 0); a.stability().Previous.Crashes != 1 {
		t.Errorf("counted %+v", a.stability().Previous)
	}
}

func TestWhatAFailureShows(t *testing.T) {
	g, first, moved, fixed, revised := release(2), release(1), release(2), release(2), release(2)
	moved.Former = []string{"role == db"}
	fixed.Deploy.Strategy.MaxFailed = "5%"
	revised.Revision++
	conclusive, inconclusive := starling.Stability{NotRunning: 1}, starling.Stability{NotRunning: 1, Inconclusive: 1}
	for name, c := range map[string]struct {
		states []Machine
		fault  starling.NodeFault
		want   starling.Stability
	}{
		"the release has run":         {[]Machine{healthy(g)}, "", starling.Stability{}},
		"the machine has a fault":     {[]Machine{{Goal: g}}, starling.FaultDiskFull, starling.Stability{}},
		"the previous release runs":   {[]Machine{{Goal: g, Running: first, Staged: true}}, "", conclusive},
		"a download, with auto":       {[]Machine{{Goal: g, Running: first}}, "", inconclusive},
		"a download, without":         {[]Machine{{Goal: fixed, Running: first}}, "", conclusive},
		"a new machine":               {[]Machine{{Goal: g, Untried: true}, {Goal: revised, Staged: true}}, "", inconclusive},
		"new at a later goal":         {[]Machine{{Goal: first}, {Goal: g, Untried: true, Staged: true}}, "", inconclusive},
		"new at an earlier goal":      {[]Machine{{Goal: first, Untried: true}, {Goal: g, Staged: true}}, "", conclusive},
		"new, but has run a release":  {[]Machine{{Goal: g, Untried: true}, {Goal: g, Running: first, Staged: true}}, "", conclusive},
		"new, as all of a first goal": {[]Machine{{Goal: first, Untried: true, Staged: true}}, "", conclusive},
		"new, because the app moves":  {[]Machine{{Goal: moved, Untried: true, Staged: true}}, "", conclusive},
	} {
		a := newApp(c.states[0])
		for _, a.Machine = range c.states[1:] {
			a.wait(time.Second)
		}
		got := a.qualified(starling.MachineReport{State: starling.MachineFailed, Ailing: true, Fault: c.fault}).Stability
		if got.Earlier = (starling.EarlierRelease{}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCrashesExcuseAReleaseOnlyForItsStartTime(t *testing.T) {
	a := newApp(healthy(release(2)))
	a.wait(time.Hour)
	a.Up = false
	a.wait(0)
	for _, excused := range []int{1, 1, 0, 0} {
		a.crash(release(2), 1)
		a.wait(25 * time.Second)
		if got := a.qualified(starling.MachineReport{State: starling.MachineActivating, Ailing: true}).Stability.Excused; got != excused {
			t.Errorf("excused: %d, want %d", got, excused)
		}
	}
}

func TestFailedSwitchFromAReleaseOnTrialIsEvidence(t *testing.T) {
	for name, c := range map[string]struct{ onTrial, ailing, goingBack, counts bool }{
		"the release on trial is down":      {onTrial: true, ailing: true, counts: true},
		"a revert cannot replace it":        {onTrial: true, goingBack: true, counts: true},
		"it runs on, and only a hook fails": {onTrial: true},
		"a proven release is down":          {ailing: true, goingBack: true},
	} {
		g := release(3)
		if c.onTrial {
			g.TrialSince = release(2).Generation
		}
		a := newApp(Machine{Goal: g, Running: release(2), Staged: true, GoingBack: c.goingBack})
		if got := a.qualified(starling.MachineReport{State: starling.MachineFailed, Ailing: c.ailing}).Stability; (got.NotRunning == 0) != c.counts {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestWhichMachinesAreExcusedOrInterrupted(t *testing.T) {
	type counts struct{ excused, interrupted, starting int }
	for conditions, want := range map[string]counts{
		"":                             {},
		"auto":                         {},
		"ailing":                       {},
		"ailing auto":                  {0, 1, 0},
		"ailing auto crashed":          {1, 1, 0},
		"ailing auto recovering":       {1, 1, 0},
		"ailing auto recovering up":    {0, 1, 0},
		"ailing crashed":               {},
		"ailing recovering":            {},
		"ailing behind":                {1, 0, 0},
		"ailing behind auto":           {1, 0, 0},
		"booted":                       {0, 1, 1},
		"booted ailing":                {1, 1, 1},
		"booted behind":                {},
		"booted behind auto":           {0, 1, 1},
		"booted healthy":               {},
		"booted ailing auto undue":     {1, 0, 0},
		"booted ailing auto faulty":    {1, 0, 0},
		"booted ailing auto upgrading": {1, 0, 0},
	} {
		is := func(condition string) bool { return slices.Contains(strings.Fields(conditions), condition) }
		g := release(2)
		if g.Deploy.Upgrade = is("upgrading"); !is("auto") {
			g.Deploy.Strategy.MaxFailed = "5%"
		}
		m := Machine{Goal: g, Running: g, Due: !is("undue"), Up: is("up"), Suspended: is("booted"), Recovering: is("recovering")}
		if is("behind") {
			m.Running = release(1)
		}
		a, r := newApp(m), starling.MachineReport{State: starling.MachineActivating, Ailing: is("ailing")}
		if is("crashed") {
			a.crash(g, 1)
		}
		if is("healthy") {
			r.State = starling.MachineHealthy
		}
		if is("faulty") {
			r.Fault = starling.FaultDiskFull
		}
		s := a.qualified(r).Stability
		if got := (counts{s.Excused, s.Interrupted, s.Starting}); got != want {
			t.Errorf("%q: got %+v, want %+v", conditions, got, want)
		}
		if reported, want := s.Recent.Seconds > 0, is("auto") && !is("behind"); reported != want || (a.Recent().Seconds > 0) != is("auto") {
			t.Errorf("%q: reports %+v of %+v", conditions, s.Recent, a.Recent())
		}
	}
}

func TestRecoveryFromAUsualCrashCountsAsHealthy(t *testing.T) {
	for name, c := range map[string]struct {
		before     int
		seconds    time.Duration
		since      int
		recovering bool
		want       starling.MachineState
	}{
		"a chance just above 1%": {1, 5900, 1, true, starling.MachineHealthy},
		"just below":             {1, 6000, 1, true, starling.MachineActivating},
		"still down":             {1, 5900, 1, false, starling.MachineActivating},
		"no crashes before":      {0, 5900, 0, true, starling.MachineActivating},
	} {
		a := newApp(healthy(release(1)))
		a.run(release(1), c.before, c.seconds*time.Second)
		a.run(release(2), c.since, 0)
		a.Up, a.Recovering = false, c.recovering
		a.wait(0)
		if got := a.qualified(starling.MachineReport{State: starling.MachineActivating, Ailing: true}).State; got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestFixedAllowanceReportsNoCrashRates(t *testing.T) {
	fixed := release(2)
	fixed.Deploy.Strategy.MaxFailed = "5%"
	a := newApp(healthy(release(1)))
	a.run(release(1), 2, time.Minute)
	if a.run(fixed, 1, time.Minute); a.stability() != (starling.Stability{}) {
		t.Errorf("reports %+v", a.stability())
	}
}
