package appstate_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// quickHost completes every effect at once.
type quickHost struct {
	*appstate.State
	now       time.Time
	maxFailed string
	trial     *appstate.Problem
	trials    int
}

func newQuickHost(maxFailed string) *quickHost {
	return &quickHost{State: appstate.New(appstate.NewRecord(), starling.Node{}, false), now: time.Unix(1e9, 0), maxFailed: maxFailed}
}

func (h *quickHost) step(ev appstate.Event) {
	for _, effect := range h.Step(h.now, ev) {
		switch e := effect.(type) {
		case appstate.Save:
			h.step(appstate.Saved{})
		case appstate.Restore:
			h.step(appstate.Restored{})
		case appstate.Download:
			h.step(appstate.Downloaded{})
			h.step(appstate.DownloadEnded{})
		case appstate.Activate:
			running := h.Record().Running
			if h.trials++; h.trial == nil {
				running = e.Goal
				h.Observe(appstate.Observation{Health: appstate.Up})
			}
			h.step(appstate.Switched{Running: running, Problem: h.trial, Started: true})
		}
	}
}

func (h *quickHost) deploy(release, previous byte) {
	h.step(appstate.Offered{Goal: &starling.Goal{
		App: "web", Deployment: string('a' + release), Generation: starling.Generation{Epoch: 1, Sequence: uint64(release)},
		Artifact: starling.Digest{release}, Previous: starling.Digest{previous}, Stage: starling.StageActivate, Cutoff: starling.CutoffAll,
		Deploy: starling.DeploySpec{Run: []string{"./web"}, Strategy: starling.Strategy{MaxFailed: h.maxFailed, AutoRevert: true}},
	}})
}

func (h *quickHost) crash() {
	h.step(appstate.Crashed{Goal: h.Record().Running})
	h.Observe(appstate.Observation{Health: appstate.Down, Remark: "exited"})
}

func (h *quickHost) after(seconds int) starling.MachineReport {
	for range seconds {
		h.now = h.now.Add(time.Second)
		h.step(appstate.Tick{})
	}
	report, _ := h.Status()
	return report
}

func TestRebootedMachineCountsAfterItsTimeToStart(t *testing.T) {
	for _, comesUp := range []bool{false, true} {
		h := newQuickHost("0%")
		h.deploy(2, 1)
		h.State = appstate.New(*h.Record(), starling.Node{}, false)
		h.step(appstate.Reconcile{})
		h.crash()
		if r := h.after(50); !r.Ailing || !h.Starting() || r.Stability != (starling.Stability{Interrupted: 1, Starting: 1, Excused: 1}) {
			t.Errorf("while it starts: %+v", r)
		}
		if comesUp {
			h.Observe(appstate.Observation{Health: appstate.Up})
			h.after(1)
			h.crash()
		} else {
			h.after(10)
		}
		if r := h.after(0); !r.Ailing || h.Starting() || r.Stability != (starling.Stability{}) {
			t.Errorf("came up: %t: %+v", comesUp, r)
		}
	}
}

func TestOnlyANewMachinesFailureIsInconclusive(t *testing.T) {
	for name, c := range map[string]struct {
		ran          bool
		previous     byte
		inconclusive int
	}{"new machine": {false, 1, 1}, "first release": {false, 0, 0}, "working machine": {true, 1, 0}} {
		h := newQuickHost("0%")
		if c.ran {
			h.deploy(1, 0)
		}
		h.trial = &appstate.Problem{Text: "no runtime"}
		h.deploy(2, c.previous)
		if got := h.after(100).Stability; got != (starling.Stability{NotRunning: 1, Inconclusive: c.inconclusive}) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestCrashesAreReportedWithThoseOfTheLastSuccessfulRelease(t *testing.T) {
	h := newQuickHost(starling.MaxFailedAuto)
	h.deploy(1, 0)
	h.crash()
	h.after(500)
	h.deploy(2, 1)
	h.crash()
	h.crash()
	h.deploy(3, 1)
	h.crash()
	want := starling.Stability{
		Interrupted: 1, Excused: 1, Crashed: 1, Recent: starling.CrashRate{Crashes: 1, Seconds: 60}, Previous: starling.CrashRate{Crashes: 1, Seconds: 500},
	}
	if got := h.after(40).Stability; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := h.after(20).Stability; got.Excused != 0 {
		t.Errorf("it has not started again, but is excused: %+v", got)
	}
	h.Observe(appstate.Observation{Health: appstate.Down, Remark: "running again", Cause: starling.CauseRecovering})
	if r := h.after(0); r.State != starling.MachineHealthy {
		t.Errorf("a usual crash holds up the wave: %+v", r)
	}
	if got := h.after(600).Stability; got.Crashed != 0 {
		t.Errorf("an old crash still counts: %+v", got)
	}
}

func TestTimeAlonePublishesOnlyChanges(t *testing.T) {
	published := func(s *script) (seconds []int) {
		for second := 1; second <= 100; second++ {
			if s.tickAfter(time.Second); len(s.effects) > 0 {
				same(t, "effects", s.effects, []appstate.Effect{appstate.Publish{}})
				seconds = append(seconds, second)
			}
		}
		return seconds
	}
	same(t, "healthy", published(serving(t, goal(1, 1, 0))), nil)
	same(t, "its running time is reported", published(serving(t, goal(1, 1, 0, withAuto))), []int{31, 61})

	s := serving(t, goal(1, 1, 0, withAuto))
	s.send(appstate.Panicked{Reason: "bug"})
	same(t, "suspended", published(s), nil)

	s = newScript(t, appstate.Record{Goal: goal(1, 1, 0), Running: goal(1, 1, 0)}, 1)
	s.send(appstate.Reconcile{})
	same(t, "its time to start ends", published(s), []int{60})
}

func TestWhatGivesAnAppTimeToStart(t *testing.T) {
	for name, c := range map[string]struct {
		events       []appstate.Event
		hostStopping bool
		want         bool
	}{
		"nothing":    {nil, false, false},
		"a shutdown": {nil, true, true},
		"a drain":    {[]appstate.Event{appstate.Standing{Drained: true}}, false, true},
	} {
		s := serving(t, goal(2, 2, 1))
		s.Observe(appstate.Observation{Health: appstate.Down, HostStopping: c.hostStopping})
		s.send(c.events...)
		s.tickAfter(time.Hour)
		same(t, name, s.Starting(), c.want)
	}

	s := newScript(t, appstate.Record{Goal: goal(2, 2, 1), Running: goal(2, 2, 1)}, 2)
	s.restore = errExited
	s.send(appstate.Reconcile{})
	s.tickAfter(time.Minute)
	s.expect(appstate.TimerFired{}, "restore 2")
	same(t, "another attempt to restore it", s.Starting(), false)
}

func TestBootedMachineIsAwaitedOnlyInItsWave(t *testing.T) {
	for want, wave := range []func(*starling.Goal){beforeWave, selectingTargets} {
		s := newScript(t, appstate.Record{Goal: goal(2, 2, 1, withAuto, wave), Running: goal(1, 1, 0)}, 1)
		s.send(appstate.Reconcile{})
		got := s.report().Stability
		got.Earlier = starling.EarlierRelease{}
		same(t, "stability", got, starling.Stability{Interrupted: want, Starting: want})
	}
}

func TestWhichFailuresAreInconclusive(t *testing.T) {
	first, second := goal(1, 1, 0), goal(2, 2, 1, withAuto)
	failed := func(g *starling.Goal) appstate.Record {
		return appstate.Record{Goal: g, Failed: &appstate.Failure{Generation: g.Generation}}
	}
	for name, c := range map[string]struct {
		script *script
		events []appstate.Event
		want   int
	}{
		"a download":                   {serving(t, first), []appstate.Event{offer(second), appstate.Downloaded{Problem: errExited}}, 1},
		"a trial that leaves nothing":  {serving(t, first, 2), []appstate.Event{offer(second), appstate.Switched{Problem: errExited}}, 0},
		"a machine's second failure":   {newScript(t, failed(first), 2), []appstate.Event{offer(second), appstate.Switched{Problem: errExited}}, 0},
		"its first, after a new start": {newScript(t, failed(second), 2), []appstate.Event{appstate.Reconcile{}}, 1},
	} {
		c.script.send(c.events...)
		same(t, name, c.script.report().Stability, starling.Stability{NotRunning: 1, Inconclusive: c.want})
	}
}

func TestCrashOfAnAdoptedProcessCountsForTheAdopter(t *testing.T) {
	first := goal(1, 1, 0)
	s := serving(t, first, 3)
	s.expect(offer(goal(2, 1, 1, withAuto)), "adopt")
	s.send(appstate.Crashed{Goal: goal(9, 9, 1)})
	same(t, "another release", s.report().Stability.Recent.Crashes, 0)
	s.send(appstate.Crashed{Goal: first})
	same(t, "effects", s.effects, []appstate.Effect{appstate.Publish{}})
	same(t, "the adopted one", s.report().Stability.Recent.Crashes, 1)

	s.send(offer(goal(3, 3, 1)), appstate.Switched{Problem: errExited}, appstate.Crashed{Goal: first})
	same(t, "once nothing runs", s.report().Stability, starling.Stability{NotRunning: 1})
}

func TestCrashIsPublishedWithAFixedAllowanceToo(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.send(appstate.Crashed{Goal: goal(1, 1, 0)})
	same(t, "effects", s.effects, []appstate.Effect{appstate.Publish{}})
}

func TestRolledBackReleaseExcusesNoCrashes(t *testing.T) {
	for next, want := range map[*starling.Goal]starling.CrashRate{
		goal(3, 3, 2, withAuto):             {Crashes: 1, Seconds: 10},
		goal(3, 3, 2, withAuto, asRollback): {Seconds: 100},
	} {
		second := goal(2, 2, 1)
		s := serving(t, goal(1, 1, 0), 2, 3)
		s.tickAfter(100 * time.Second)
		s.send(offer(second), appstate.Switched{Running: second}, appstate.Crashed{Goal: second})
		s.tickAfter(10 * time.Second)
		s.send(offer(next), appstate.Switched{Running: next})
		same(t, "previous", s.report().Stability.Previous, want)
	}
}
