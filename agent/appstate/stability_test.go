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
		Deploy: starling.DeploySpec{Defaults: starling.Defaults5, Run: []string{"./web"}, Strategy: starling.Strategy{MaxFailed: h.maxFailed, AutoRevert: true}},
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

func TestAutoRepeatsAFailedTrialOnce(t *testing.T) {
	for maxFailed, want := range map[string]int{"5%": 1, starling.MaxFailedAuto: 2} {
		h := newQuickHost(maxFailed)
		h.trial = &appstate.Problem{Text: "exited"}
		h.deploy(1, 0)
		if h.after(3600); h.trials != want {
			t.Errorf("%s: %d trials, want %d", maxFailed, h.trials, want)
		}
	}
}
