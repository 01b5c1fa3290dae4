package appstate_test

import (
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

func TestWhenAFailedTrialIsRepeated(t *testing.T) {
	share := 1 - float64(starling.RankOf("m1", "d1"))/float64(starling.CutoffAll.Limit())/2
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
		s := newScript(t, appstate.NewRecord(), 1)
		s.send(offer(goal(1, 1, 0, withAuto, func(g *starling.Goal) { g.Deploy.Strategy.AutoRevert = c.autoRevert })))
		s.send(appstate.Switched{Problem: &appstate.Problem{Text: "exited", Disk: c.disk}, Started: c.started})
		if c.pause == 0 {
			same(t, name, s.tickAfter(time.Hour), "")
			continue
		}
		same(t, name+", early", s.tickAfter(time.Duration(float64(c.pause)*share)-time.Millisecond), "")
		same(t, name, s.tickAfter(2*time.Millisecond), "activate 1")
	}
}
