package control

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestALeaderWithoutAMajorityOfRegionsEndsNothing(t *testing.T) {
	w := newWorld(t, 1)
	w.addRegion("west", 0)
	w.addRegion("north", 0)
	id := w.submit(raftfsm.Submit{App: "web"})
	w.leader = NewLeaderState(LeaderConfig{Region: "east", Replicas: 1, TakeoverAfter: time.Minute, Term: "s1/2"}, w.Now)
	w.cutOff = true
	w.advance(time.Hour)
	w.wantPhase(id, starling.PhaseQueued)
	if wait := w.wantWaits(id, starling.WaitRegion, starling.WaitQueue)[0]; !wait.Blocked {
		t.Errorf("%+v", wait)
	}
}

func TestCachesAreAskedForNoMoreReplicasThanAreAlive(t *testing.T) {
	for configured, want := range map[int]int{1: 1, 3: 2} {
		w := newWorld(t, 0)
		w.members = slices.Insert(w.members, 1, teststate.Node("east", "c2", starling.RoleCache))
		w.leader.Conf.Replicas = configured
		w.settle()
		if got := w.leader.Wants().Replicas; got != want {
			t.Errorf("%d configured, 2 alive: %d", configured, got)
		}
	}
}

func TestABrokenCacheIsExcluded(t *testing.T) {
	w := newWorld(t, 0)
	w.members = slices.Insert(w.members, 1, teststate.Node("east", "c2", starling.RoleCache))
	w.onCache = func(r *rpc.CacheReport) {
		if r.Name == "c2" {
			r.Fault = starling.FaultDiskReadOnly
		}
	}
	w.advance(time.Minute)
	if got := w.leader.Wants().Excluded; !slices.Equal(got, []string{"c2"}) {
		t.Errorf("excluded: %v", got)
	}
}

func TestACellLearnsWhetherItsReportWasUsable(t *testing.T) {
	w := newWorld(t, 1)
	w.elect(w.testRegion)
	c := w.view().Cells()[0]
	report, _ := w.gatherCell(c, w.tallies[c.Name])
	for _, step := range []struct {
		name        string
		seq, base   uint64
		whole, news bool
	}{
		{"it builds on an unknown one", 2, 1, true, false},
		{"the first whole one", 3, 0, false, true},
		{"no change", 4, 3, false, false},
	} {
		report.Seq, report.Base = step.seq, step.base
		if answer, news, err := w.leader.CellReport(w.view(), report, w.Now); err != nil || answer.Whole != step.whole || news != step.news {
			t.Errorf("%s: %+v, news %t, %v", step.name, answer, news, err)
		}
	}
}
