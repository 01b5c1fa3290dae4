package control

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func stagedBuildOf(app string) raftfsm.Submit {
	return raftfsm.Submit{App: app, BuildOnly: &starling.BuildOnly{Stage: true}}
}

func TestTheOutcomeOfStagingABuild(t *testing.T) {
	fails := func(_ *starling.Goal, r *starling.MachineReport) {
		r.State, r.Reason = starling.MachineFailed, "bad chunk"
	}
	for name, c := range map[string]struct {
		maxFailed string
		machines  []behaviour
		phase     starling.Phase
		reason    string
	}{
		"one still fetches":    {"0", []behaviour{nil, keepsFetching}, starling.PhaseStaging, ""},
		"one may fail":         {"1", []behaviour{nil, fails}, starling.PhaseSucceeded, ""},
		"none may fail":        {"0", []behaviour{nil, fails}, starling.PhaseFailed, "staged on 1 of 2 machines: east/east-2: bad chunk"},
		"all may fail, and do": {"2", []behaviour{fails, fails}, starling.PhaseFailed, "staged on 0 of 2 machines"},
		"one of two is broken": {"0", []behaviour{nil, hasFullDiskWhileFetching}, starling.PhaseSucceeded, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.app("web", withStrategy(starling.Strategy{MaxFailed: c.maxFailed}))
			w.machines[0].onReport, w.machines[1].onReport = c.machines[0], c.machines[1]
			id := w.reach(w.submit(stagedBuildOf("web")), starling.PhaseStaging).ID
			w.settle()
			wantText(t, w.wantPhase(id, c.phase).Reason, c.reason)
		})
	}
}

func TestANewerStagedBuildSupersedesOneThatIsStaging(t *testing.T) {
	w := newWorld(t, 1)
	w.allMachines(keepsFetching)
	first := w.reach(w.submit(stagedBuildOf("web")), starling.PhaseStaging).ID
	wantText(t, w.why(first), "Machines pause staging", "!no machine")
	w.reach(w.submit(stagedBuildOf("web")), starling.PhaseStaging)
	w.settle()
	wantText(t, w.wantPhase(first, starling.PhaseCancelled).Reason, "superseded by build d2")
}

func TestABuildWaitsForEveryRegionAndCountsTheBytesSentThere(t *testing.T) {
	w := newWorld(t, 0)
	west := w.addRegion("west", 0)
	west.onCache = holdsOneChunk
	w.app("web", withStrategy(starling.Strategy{Gate: starling.GateEach}))
	id := w.reach(w.submit(raftfsm.Submit{App: "web", BuildOnly: &starling.BuildOnly{}}), starling.PhaseReplicating).ID
	w.settle()
	wantText(t, w.wantWaits(id, starling.WaitGate)[0].Text, "1 of 4 chunks placed in west")
	west.onCache = func(r *rpc.CacheReport) { r.Holds[0].WANBytes = 700 }
	if d := w.reach(id, starling.PhaseSucceeded); d.Bytes.WAN != 700 {
		t.Errorf("%+v", d.Bytes)
	}
}

func hasFullDiskWhileFetching(_ *starling.Goal, r *starling.MachineReport) {
	r.State, r.Fault = starling.MachineFetching, starling.FaultDiskFull
}
