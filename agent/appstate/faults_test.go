package appstate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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

// A trial is repeated after at least half of its pause and at most all of it, and not by all machines at once.
func TestWhenAFailedTrialIsRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		autoRevert, started bool
		disk                starling.NodeFault
		pause               time.Duration // zero: never
	}{
		"perhaps by chance":      {true, true, "", 2 * time.Minute},
		"without auto_revert":    {false, true, "", 0},
		"before anything ran":    {true, false, "", 0},
		"by the machine's fault": {true, true, starling.FaultDiskError, 5 * time.Second},
	} {
		delays := map[time.Duration]bool{}
		for i := range 20 {
			s := newScript(t, appstate.NewRecord(), 1)
			s.State = appstate.New(s.saved, starling.Node{Name: fmt.Sprint("m", i), Region: "us"}, false)
			s.send(offer(goal(1, 1, 0, withAuto, func(g *starling.Goal) { g.Deploy.Strategy.AutoRevert = c.autoRevert })))
			s.send(appstate.Switched{Problem: &appstate.Problem{Text: "exited", Disk: c.disk}, Started: c.started})
			if c.pause == 0 {
				same(t, name, s.tickAfter(time.Hour), "")
				continue
			}
			delay, work := time.Duration(0), ""
			for step := c.pause / 100; work == "" && delay < c.pause; delay += step {
				work = s.tickAfter(step)
			}
			if work != "activate 1" || delay < c.pause/2 {
				t.Errorf("%s: machine %d does %q after %s", name, i, work, delay)
			}
			delays[delay] = true
		}
		if c.pause > 0 && len(delays) < 10 {
			t.Errorf("%s: 20 machines repeat it at only %d different times", name, len(delays))
		}
	}
}

func TestAFailedTrialIsTheMachinesFaultIfAProvenReleaseFailsToo(t *testing.T) {
	first, failing := goal(1, 1, 0), blame.Checks{PreviousFails: true}
	for name, c := range map[string]struct {
		before, after blame.Checks
		observed      appstate.Observation
		trialSince    starling.Generation
		want          starling.NodeFault
	}{
		"the previous release works": {},
		"it failed before the trial": {before: failing, want: starling.FaultPreviousRelease},
		"it failed after the trial":  {after: failing, want: starling.FaultPreviousRelease},
		"it is unhealthy now":        {observed: timingOut, want: starling.FaultPreviousRelease},
		"it was never proven":        {before: failing, trialSince: first.Generation},
	} {
		s := serving(t, first, 2)
		s.send(offer(goal(2, 2, 1, func(g *starling.Goal) { g.TrialSince = c.trialSince })))
		s.Observe(c.observed)
		s.send(appstate.Switched{Running: first, Problem: errExited, Before: c.before, After: c.after})
		same(t, name, s.report().Fault, c.want)
	}
}

func TestAFaultIsReportedUntilItsRetryHasEnded(t *testing.T) {
	first, second := goal(1, 1, 0), goal(2, 2, 1)
	s := serving(t, first, 2)
	s.send(offer(second), appstate.Switched{Running: first, Problem: errReadOnly})
	same(t, "the retry", s.tickAfter(time.Minute), "activate 2")
	same(t, "during it", s.report().Fault, starling.FaultDiskReadOnly)
	s.send(appstate.Switched{Running: second, Started: true})
	s.Observe(timingOut)
	same(t, "when the new release is unhealthy later", s.report().Fault, "")
}

func TestWhichFaultAMachineReports(t *testing.T) {
	first, second := goal(1, 1, 0), goal(2, 2, 1)
	switching := []appstate.Event{offer(second), appstate.Downloaded{}}
	switched := []appstate.Event{offer(second), appstate.Downloaded{}, appstate.Switched{Running: second, Started: true}}
	stalled := appstate.Observation{Health: appstate.Down, Disk: starling.FaultStalled}
	broken := appstate.Observation{Health: appstate.Down, Disk: starling.FaultDiskError}
	full := appstate.Observation{Health: appstate.Up, Disk: starling.FaultDiskFull}
	for name, c := range map[string]struct {
		events   []appstate.Event
		restore  *appstate.Problem
		observed appstate.Observation
		want     blame.Finding
	}{
		"the goal's release cannot be restored": {restore: errExited},
		"the previous release cannot be restored": {
			restore: errExited, events: []appstate.Event{offer(second)}, want: blame.Finding{Fault: starling.FaultPreviousRelease},
		},
		"a stall under the goal's release":      {observed: stalled, want: blame.Finding{Fault: starling.FaultStalled}},
		"a stall during a switch":               {events: switching, observed: stalled, want: blame.Finding{Fault: starling.FaultStalled, AfterStart: true}},
		"a disk error under the goal's release": {observed: broken},
		"a disk error under it, with auto": {
			events: []appstate.Event{offer(goal(2, 1, 1, withAuto))}, observed: broken, want: blame.Finding{Fault: starling.FaultDiskError},
		},
		"a disk error before its start, with auto": {events: []appstate.Event{offer(goal(2, 2, 1, withAuto))}, observed: broken},
		"no space for an earlier release": {
			events:   []appstate.Event{offer(goal(2, 1, 1, withAssets(8))), appstate.ImageChecked{}},
			observed: appstate.Observation{Health: appstate.Down, Download: errDiskFull},
		},
		"healthy after a switch":          {events: switched, observed: appstate.Observation{Health: appstate.Up}},
		"the disk has filled since":       {events: switched, observed: full, want: blame.Finding{Fault: starling.FaultDiskFull, AfterStart: true}},
		"a full disk without a new start": {observed: full},
	} {
		s := newScript(t, appstate.Record{Goal: first, Running: first}, 1)
		s.restore = c.restore
		s.send(appstate.Reconcile{})
		s.send(c.events...)
		s.Observe(c.observed)
		r := s.report()
		same(t, name, blame.Finding{Fault: r.Fault, AfterStart: r.FaultAfterStart}, c.want)
	}
}

func TestADiskThatFillsDuringASwitchIsReportedButIsNoFault(t *testing.T) {
	s := serving(t, goal(1, 1, 0), 2)
	s.expect(offer(goal(2, 2, 1)), "activate 2")
	s.disk = errDiskFull
	s.send(offer(goal(2, 2, 1, func(g *starling.Goal) { g.Revision++ })))
	if r := s.report(); r.Fault != "" || !r.Ailing || r.Reason != "the machine's disk is full: no space" {
		t.Errorf("it reports %+v", r)
	}
}
