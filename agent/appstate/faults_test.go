package appstate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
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
