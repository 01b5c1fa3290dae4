package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var errReadOnly = &appstate.Problem{Text: "read-only file system", Disk: starling.FaultDiskReadOnly}

func TestEveryStopWorksOnADiskThatCannotBeWritten(t *testing.T) {
	for name, demand := range map[string]appstate.Event{
		"drain": appstate.Standing{Drained: true}, "stop": offer(goal(2, 1, 1, asStop)),
		"deletion": offer(goal(2, 1, 1, asDeletion)), "other targets": offer(goal(2, 1, 1, elsewhere)),
	} {
		t.Run(name, func(t *testing.T) {
			s := serving(t, goal(1, 1, 0))
			s.disk = errReadOnly
			s.expect(demand, "stop")
			s.Observe(appstate.Observation{})
			s.expect(appstate.Switched{}, "")
			if r := s.report(); r.State != starling.MachineHealthy || !r.Leaving || !r.Running.IsZero() {
				t.Errorf("after the stop: %+v", r)
			}
		})
	}
}

func TestNoReleaseStartsOnADiskThatCannotBeWritten(t *testing.T) {
	s := serving(t, goal(1, 1, 0), 2)
	s.disk = errReadOnly
	s.expect(offer(goal(2, 2, 1)), "")
}

func TestTheFilesOfAStopFollowWhenTheDiskWorks(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.disk = errReadOnly
	s.expect(appstate.Standing{Drained: true}, "stop")
	s.expect(appstate.Switched{Leftovers: errReadOnly}, "")
	s.logs(appstate.Error, "cannot be removed")
	s.expect(appstate.TimerFired{}, "")
	s.disk = nil
	s.expect(appstate.TimerFired{}, "stop")
	s.expect(appstate.Switched{Leftovers: errReadOnly}, "")
	s.expect(appstate.TimerFired{}, "stop")
	s.expect(appstate.Switched{}, "")
	s.expect(appstate.TimerFired{}, "")
}

func TestAReleaseIsRejectedOnceTheMachineCannotGoBack(t *testing.T) {
	bad, rollback, repair := goal(2, 2, 1), goal(3, 1, 2, asRollback), goal(4, 1, 1)
	for name, c := range map[string]struct {
		disk   *appstate.Problem
		events []appstate.Event
		want   bool
	}{
		"while it switches back":  {events: []appstate.Event{offer(rollback)}},
		"before its wave":         {errReadOnly, []appstate.Event{offer(goal(3, 1, 2, asRollback, beforeWave))}, false},
		"an ordinary deployment":  {errReadOnly, []appstate.Event{offer(goal(3, 1, 2))}, false},
		"a read-only disk":        {errReadOnly, []appstate.Event{offer(rollback)}, true},
		"the rollback fails here": {nil, []appstate.Event{offer(rollback), appstate.Switched{Running: bad, Problem: errExited}}, true},
		"after a newer goal":      {errReadOnly, []appstate.Event{offer(rollback), offer(goal(4, 1, 1, withEnv, beforeWave))}, true},
		"it moves elsewhere":      {errReadOnly, []appstate.Event{offer(goal(3, 1, 2, asRollback, elsewhere))}, false},
		"it has stopped":          {errReadOnly, []appstate.Event{offer(rollback), appstate.Standing{Drained: true}, appstate.Switched{}}, false},
		"it has been replaced": {nil, []appstate.Event{
			offer(rollback), appstate.Switched{Running: bad, Problem: errExited}, offer(repair), appstate.Switched{Running: repair}, offer(goal(5, 5, 1)),
		}, false},
		"it is wanted again": {errReadOnly, []appstate.Event{offer(rollback), offer(goal(4, 2, 1))}, false},
	} {
		s := serving(t, bad, 1)
		s.disk = c.disk
		s.send(c.events...)
		same(t, name, s.RunsRejected(), c.want)
	}
}
