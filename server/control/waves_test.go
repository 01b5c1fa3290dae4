package control

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestAWaveIsFilledWithTargetsAndWithMachinesThatLeave(t *testing.T) {
	w := newWorld(t, 4)
	w.release("web")
	w.app("web", withCanaryBake(time.Minute), func(a *starling.App) { a.Deploy.Targets = "name == east-1" })
	id := w.deploy("web")
	w.reach(id, starling.PhaseRollingOut)
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: true})
	w.settle()
	wantText(t, w.why(id), "still needs 2 machines")
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id})
	w.settle()
	w.wantWaits(id, starling.WaitBake)
	if n := w.leader.Live(w.view(), w.deployment(id), w.Now).Machines; n.Healthy != 1 || n.Leaving.Stopped != 1 {
		t.Errorf("%+v", n)
	}
}

func TestAWaveIsNotFilledOnOutdatedReportsOrAfterAFailure(t *testing.T) {
	w := newWorld(t, 4)
	west := w.addRegion("west", 4)
	w.app("web", withCanaryBake(0))
	id := w.deploy("web")
	w.reach(id, starling.PhaseRollingOut)
	west.cutOff = true
	w.settle()
	w.wantWaits(id, starling.WaitRegion)
	if n := w.leader.Live(w.view(), w.deployment(id), w.Now).Machines; n.Due != 0 {
		t.Errorf("before all regions have reported: %+v", n)
	}
}

func TestBrokenMachinesAreDiscountedFromAWave(t *testing.T) {
	w := waveStatus{
		targets: wavePools{{Live: 10, Selected: 3}},
		leavers: wavePools{{Live: 6, Selected: 2}},
	}
	all := starling.Counts{Target: 10, Due: 3, Leaving: starling.Leaving{Target: 6, Due: 2}}
	working := starling.Counts{Target: 8, Due: 2, Leaving: starling.Leaving{Target: 5, Due: 1}}
	w.discount([]starling.WavePool{{}, {Leaving: true}}, &all, &working)
	if got := fmt.Sprint(w.targets.totals()) + ", " + fmt.Sprint(w.leavers.totals()); got != "8 2, 5 1" {
		t.Errorf("live and selected targets and leavers: %s", got)
	}
}

func TestAFailedWaveIsNotFilled(t *testing.T) {
	for name, c := range map[string]struct {
		failed  int
		verdict starling.VerdictState
		widens  int
	}{"nothing has failed": {widens: 1}, "a machine": {failed: 1}, "a metric": {verdict: starling.VerdictFailed}} {
		l := newLook(t, starling.Counts{Target: 4, Due: 1, Failed: c.failed}, withErrorMetric(nil), withMaxFailed("0"))
		l.Dep.Spec.Deploy.Strategy.Waves, l.goal.Cutoff = []string{"2", "100%"}, starling.CutoffAll/4
		l.Dep.Verdicts = []starling.MetricVerdict{{Metric: "errors", State: c.verdict}}
		l.fillWave()
		wantEqual(t, name, len(l.out), c.widens)
	}
}
