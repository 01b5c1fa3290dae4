package control

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// breakWorker lets the self-test of worker w1 find a fault.
func (w *world) breakWorker(fault starling.NodeFault) {
	w.leader.Workers.Tested("w1", rpc.WorkerFault{Fault: fault, Detail: "self-test"}, w.Now)
}

func TestOnlyWorkersWithAFullDiskAreWarnedOf(t *testing.T) {
	for fault, want := range map[starling.NodeFault]int{"": 0, starling.FaultCannotBuild: 0, starling.FaultDiskFull: 1} {
		w := newWorld(t, 0)
		w.breakWorker(fault)
		if got := w.leader.WorkerWarnings(w.Now); len(got) != want {
			t.Errorf("fault %q: %+v", fault, got)
		}
	}
}

func TestWhySuggestsTheRegionWithMostIdleWorkers(t *testing.T) {
	w := newWorld(t, 0)
	w.app("signed", func(a *starling.App) {
		a.Deploy.Provenance = &starling.ProvenanceDemand{Required: true, Signers: []string{"east/*"}}
	})
	plain, signed := w.submit(raftfsm.Submit{App: "web"}), w.submit(raftfsm.Submit{App: "signed"})
	for region, idle := range map[string]int{"north": 1, "south": 0, "west": 3} {
		w.leader.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, IdleWorkers: idle}}, 0, w.Now)
	}
	wantText(t, w.why(plain), "idle workers: 3 in west, 1 in north.", "starling app move web west")
	wantText(t, w.why(signed), "!idle workers")
}

func TestOnlyWorkersAndHooksAreObstacles(t *testing.T) {
	waits := []starling.Wait{{Kind: starling.WaitPaused, Text: "paused", Blocked: true}, {Kind: starling.WaitWorker, Text: "no worker", Blocked: true}}
	wantEqual(t, "obstacle", obstacleOf(waits), "no worker")
	wantEqual(t, "broken workers of an unknown region", len(newLook(t, starling.Counts{}).brokenWorkers("west", nil)), 0)
}
