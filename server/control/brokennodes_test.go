package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestBrokenNodesAreGroupedByFault(t *testing.T) {
	node := func(name string, role starling.Role, fault starling.NodeFault) starling.BrokenNode {
		return starling.BrokenNode{Node: name, Role: role, Fault: fault}
	}
	cache, machine := node("c1", starling.RoleCache, starling.FaultDiskFull), node("m1", starling.RoleMachine, starling.FaultDiskFull)
	all := []starling.BrokenNode{cache, machine, node("w1", starling.RoleWorker, starling.FaultDiskFull), node("w1", starling.RoleCache, starling.FaultDiskError)}
	if n, first := SampleBroken(all, "east"); n != 3 || len(first) != 3 {
		t.Errorf("%d nodes: %+v", n, first)
	}
	got := BrokenWarnings(all, []starling.Warning{
		{Kind: starling.WarningCacheFull, Subject: "c1"}, {Kind: starling.WarningWorkerFull, Subject: "w1"}, {Kind: starling.WarningHostFault, Subject: "m1"},
	})
	if len(got) != 2 || got[0].Subject != "w1" || got[1].Subject != "m1" {
		t.Fatalf("want only the faults that no other warning has: %+v", got)
	}
	wantText(t, got[0].Hint, "node status w1", "!"+starling.FullMachineHint)
	wantText(t, got[1].Hint, starling.FullMachineHint)
	wantText(t, BrokenWarnings(all[:1], nil)[0].Hint, "!"+starling.FullMachineHint)
	wantText(t, BrokenWarnings(all[:2], nil)[0].Text, "2 nodes are broken", "c1, m1")
}

func TestAStalledMachineIsAwaitedLongerForALargeArtifact(t *testing.T) {
	w := newWorld(t, 4)
	w.machines[0].onReport = keepsFetching
	artifact := testArtifact("large")
	artifact.Bytes = 500 << 20 // 10 seconds more than the usual 15
	w.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: artifact})
	id := w.submit(raftfsm.Submit{App: "web", Artifact: artifact.Digest})
	w.advance(25*time.Second - time.Millisecond)
	wantText(t, w.why(id), "Waiting for east-1.")
	w.advance(time.Millisecond)
	w.wantPhase(id, starling.PhaseSucceeded)
}
