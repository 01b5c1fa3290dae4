package cells

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (s *cellSim) wantBroken(m *simMember, fault starling.NodeFault) {
	var want []starling.BrokenNode
	if fault != "" {
		want = append(want, starling.BrokenNode{Node: m.node.Name, Region: "east", Role: starling.RoleMachine, Fault: fault})
	}
	if got := s.board.BrokenMachines(); !slices.Equal(got, want) {
		s.T.Fatalf("broken are %+v, want %+v", got, want)
	}
}

func TestSelfTestOfAnIdleMachineReachesTheLeader(t *testing.T) {
	s := newCellSim(t, 1, 4)
	for _, m := range s.members {
		for _, fault := range []starling.NodeFault{starling.FaultDiskFull, starling.FaultDiskReadOnly, ""} {
			s.step(m, cell.SelfTested{Fault: fault})
			s.run(time.Second)
			s.wantBroken(m, fault)
		}
	}
}

func TestMachineThatOnlyGossipsIsUnresponsive(t *testing.T) {
	g := activeGoal("web", 1)
	s := newCellSim(t, 1, 2, g)
	m := s.members[1]
	m.noPeers = true
	s.report(s.members[0], starling.MachineHealthy, g)
	s.run(10 * time.Second)
	s.wantBroken(m, starling.FaultUnresponsive)
	if groups := s.board.CountForDeployment(g, s.Now).Faults; len(groups) != 1 || groups[0].Due != 1 || groups[0].AfterStart {
		t.Errorf("%+v", groups)
	}
	m.noPeers = false
	s.report(m, starling.MachineHealthy, g)
	s.run(time.Second)
	s.wantBroken(m, "")
}

func TestSpeakerWithoutARouteIsReplacedBeforeItsCellIsSilent(t *testing.T) {
	s := newCellSim(t, 1, 4)
	speaker := s.members[0]
	speaker.noServers = true
	s.run(3 * time.Second)
	g := activeGoal("web", 1)
	s.setGoals([]*starling.Goal{g})
	for _, m := range s.members {
		s.report(m, starling.MachineHealthy, g)
	}
	s.run(6 * time.Second)
	s.want("with a new speaker", g, starling.Counts{Target: 4, Due: 4, Staged: 4, Healthy: 4})
	s.wantBroken(speaker, starling.FaultNoServers)
}
