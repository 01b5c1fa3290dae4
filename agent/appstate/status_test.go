package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCauseIsTheCodeOfTheReason(t *testing.T) {
	type report struct {
		state            starling.MachineState
		reason           string
		cause            starling.Cause
		ailing, previous bool
	}
	const activating, fetching, failed = starling.MachineActivating, starling.MachineFetching, starling.MachineFailed
	first, second := goal(1, 1, 0), goal(2, 2, 1)
	failedTrial := []appstate.Event{offer(second), appstate.Downloaded{}, appstate.Switched{Running: first, Problem: errExited}}
	full := appstate.Observation{Health: appstate.Up, Download: errDiskFull}
	for name, c := range map[string]struct {
		events        []appstate.Event
		disk, restore *appstate.Problem
		observed      appstate.Observation
		want          report
	}{
		"unhealthy": {observed: timingOut, want: report{activating, "timed out", starling.CauseCheckTimeout, true, false}},
		"cannot be restored": {
			restore: errExited, observed: timingOut,
			want: report{activating, "cannot start the release; retrying: exited", starling.CauseCrashed, true, false},
		},
		"cannot be saved": {
			disk: &appstate.Problem{Text: "denied"}, observed: timingOut, want: report{activating, "denied", "", true, false},
		},
		"still stopping after a drain": {
			events: []appstate.Event{appstate.Standing{Drained: true}, appstate.Standing{}}, observed: timingOut, want: report{state: activating},
		},
		"a remark on the previous release": {
			events:   []appstate.Event{offer(second)},
			observed: appstate.Observation{Health: appstate.Up, Remark: "slow", Cause: starling.CauseCheckTimeout}, want: report{state: fetching},
		},
		"the previous release is unhealthy": {
			events: []appstate.Event{offer(second)}, observed: timingOut,
			want: report{fetching, "the release still running: timed out", starling.CauseCheckTimeout, true, true},
		},
		"a remark on a healthy release": {
			observed: appstate.Observation{Health: appstate.Up, Remark: "slow"}, want: report{state: starling.MachineHealthy, reason: "slow"},
		},
		"a download is retried": {
			events:   []appstate.Event{offer(second)},
			observed: appstate.Observation{Health: appstate.Up, Download: &appstate.Problem{Text: "no peers"}}, want: report{state: fetching, reason: "no peers"},
		},
		"suspended": {events: []appstate.Event{appstate.Panicked{Reason: "a bug"}}, want: report{state: failed, reason: "a bug"}},
		"cannot be stopped": {
			events: []appstate.Event{offer(goal(2, 1, 1, asStop)), appstate.Switched{Running: first, Problem: &appstate.Problem{Text: "denied"}}},
			want:   report{state: failed, reason: "denied"},
		},
		"unhealthy, and left behind with a full disk": {
			events:   []appstate.Event{offer(second)},
			observed: appstate.Observation{Health: appstate.Down, Remark: "timed out", Cause: starling.CauseCheckTimeout, Download: errDiskFull},
			want:     report{fetching, "write chunk: no space; the release still running: timed out", starling.CauseCheckTimeout, true, true},
		},
		"failed": {events: failedTrial, want: report{failed, "exited", starling.CauseCrashed, false, false}},
		"failed, and the previous release is unhealthy": {
			events: failedTrial, observed: timingOut,
			want: report{failed, "exited; the release still running: timed out", starling.CauseCrashed, true, true},
		},
		"left behind with a full disk": {
			events: []appstate.Event{offer(second)}, observed: full, want: report{state: fetching, reason: starling.FaultDiskFull.Text()},
		},
	} {
		s := newScript(t, appstate.Record{Goal: first, Running: first}, 1)
		s.disk, s.restore = c.disk, c.restore
		s.Observe(appstate.Observation{Health: appstate.Up})
		s.send(appstate.Reconcile{})
		s.send(c.events...)
		s.Observe(c.observed)
		r := s.report()
		same(t, name, report{r.State, r.Reason, r.Cause, r.Ailing, r.Previous}, c.want)
	}
}

// Each wave revises the goal, also on machines that have already switched. A promotion may follow at once.
func TestAMachineIsHealthyOnceItsReleaseIsSaved(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.Step(s.now, offer(goal(2, 1, 1)))
	s.Step(s.now, appstate.Saved{})
	same(t, "the running generation", s.Record().Running.Generation.Sequence, 2)
	same(t, "before that is saved", s.report().State, starling.MachineActivating)
	s.Step(s.now, appstate.Saved{})
	same(t, "afterwards", s.report().State, starling.MachineHealthy)

	s.Step(s.now, offer(goal(2, 1, 1, func(g *starling.Goal) { g.Revision++ })))
	same(t, "while a revision is being saved", s.report().State, starling.MachineHealthy)
	s.Step(s.now, appstate.Saved{Problem: errDiskFull})
	same(t, "if that fails", s.report().State, starling.MachineActivating)
}

func TestAnOlderWriteDoesNotMakeASwitchHealthy(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.send(offer(goal(2, 2, 1)), appstate.Downloaded{})
	revised := goal(2, 2, 1, func(g *starling.Goal) { g.Revision++ })
	s.Step(s.now, offer(revised))
	s.Step(s.now, appstate.Switched{Running: revised})
	s.Step(s.now, appstate.Saved{})
	same(t, "after the write of the revision", s.report().State, starling.MachineActivating)
	s.Step(s.now, appstate.Saved{})
	same(t, "after the write of the switch", s.report().State, starling.MachineHealthy)
}

func TestALeavingMachineIsHealthyOnceItsStopIsSaved(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.expect(offer(goal(2, 1, 1, asStop)), "stop")
	same(t, "during the stop", s.report().State, starling.MachineActivating)
	s.Step(s.now, appstate.Switched{})
	same(t, "before it is saved", s.report().State, starling.MachineStaged)
	s.Step(s.now, appstate.Saved{})
	same(t, "afterwards", s.report().State, starling.MachineHealthy)
}

func TestAnUnwritableDiskDoesNotCompleteAStopBeforeItsWave(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.disk = errReadOnly
	s.expect(offer(goal(2, 1, 1, asStop, beforeWave)), "")
	same(t, "the state", s.report().State, starling.MachineStaged)
}

func TestWhyANewMachineIsNotReady(t *testing.T) {
	s := newScript(t, appstate.NewRecord())
	s.send(offer(goal(1, 1, 0, beforeWave)))
	same(t, "during the download", s.NotReady(), "fetching")
	s.Observe(appstate.Observation{Download: &appstate.Problem{Text: "no peers"}})
	same(t, "while that is retried", s.NotReady(), "fetching: no peers")
	s.send(appstate.Downloaded{})
	same(t, "afterwards", s.NotReady(), "waiting for its wave")
}
