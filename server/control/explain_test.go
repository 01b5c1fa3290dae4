package control

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestQueriesShowPresentWaitsAndProblemsOfCaches(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", frozenUntil("04:00"))
	id := w.deploy("web")
	for problem, want := range map[string]int{"": 1, "no source has them": 2} {
		w.onCache = func(r *rpc.CacheReport) {
			holdsOneChunk(r)
			for i := range r.Holds {
				r.Holds[i].Problem = problem
			}
		}
		w.settle()
		var why starling.Why
		w.leader.Explain(w.view(), w.deployment(id), &why, w.Now)
		if named := strings.Contains(w.why(id), "lacks files"); len(why.Waits) != 2 || !slices.Equal(why.WaitsFor, []string{"1 of 4 chunks placed in east"}) || named != (problem != "") {
			t.Errorf("problem %q: %+v", problem, why)
		}
		if live := w.leader.Live(w.view(), w.deployment(id), w.Now); len(live.Waits) != 2 || len(live.WaitsFor) != want {
			t.Errorf("problem %q: %+v, %q", problem, live.Waits, live.WaitsFor)
		}
	}
}

func TestTheBriefAnswerOmitsTheSlowestMachines(t *testing.T) {
	for fetchMS, differs := range map[int64]bool{0: false, 900: true} {
		w := newWorld(t, 1)
		w.allMachines(func(g *starling.Goal, r *starling.MachineReport) { keepsActivating(g, r); r.FetchMS = fetchMS })
		id := w.deploy("web")
		w.settle()
		var why starling.Why
		w.leader.Explain(w.view(), w.deployment(id), &why, w.Now)
		wantText(t, fmt.Sprint(why.Brief), "!Slowest")
		if (why.Brief != nil) != differs {
			t.Errorf("answer %q, brief %q", why.Answer, why.Brief)
		}
	}
}

func TestOnlyTheHomeListsPresentCounts(t *testing.T) {
	w := newWorld(t, 2)
	west := w.addRegion("west", 1)
	w.machines[0].onReport = keepsActivating
	id := w.deploy("web")
	w.settle()
	for r, healthy := range map[*testRegion]int{w.testRegion: 2, west: 0} {
		if got := r.leader.Listed(r.view(), w.Now)(w.deployment(id)).Machines; got.Healthy != healthy || got.Target != 3 {
			t.Errorf("%s lists %+v", r.name, got)
		}
	}
}

func TestANewLeaderListsTheLastCheckpoint(t *testing.T) {
	w := newWorld(t, 2)
	id := w.reach(w.deploy("web"), starling.PhaseRollingOut).ID
	w.elect(w.testRegion)
	if got := w.leader.Listed(w.view(), w.Now)(w.deployment(id)).Machines; got.Staged != 2 {
		t.Errorf("%+v", got)
	}
}
