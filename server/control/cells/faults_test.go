package cells

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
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

// The reports count nothing, so the counts are those of the lost machine, a1.
func TestWhatALostMachineAddsToADeployment(t *testing.T) {
	type groups = []starling.FaultGroup
	const unresponsive = starling.FaultUnresponsive
	a1, name := starling.Slots{0b10}, []string{"a1"}
	due := starling.Counts{Target: 1, Due: 1}
	lostBefore := starling.FaultGroup{Fault: unresponsive, Machines: 1, Names: name, Target: 1, Due: 1}
	lostAfter := starling.FaultGroup{Fault: unresponsive, AfterStart: true, Machines: 1, Names: name, Target: 1, Due: 1}
	notAwaited := starling.FaultGroup{Fault: unresponsive, AfterStart: true, Machines: 1}
	for rule, c := range map[string]struct {
		laterWave, upgrade, ephemeral, neverCounted bool

		brokenBefore groups
		last         rpc.LastKnown
		left         starling.Slots

		counts  starling.Counts
		faults  groups
		awaited []string
	}{
		"the release may be the cause": {counts: due, faults: groups{lostAfter}},
		"a staged one is awaited": {
			last: rpc.LastKnown{Staged: a1}, counts: starling.Counts{Target: 1, Staged: 1, Due: 1},
			faults: groups{{Fault: unresponsive, AfterStart: true, Machines: 1, Names: name, Target: 1, Staged: 1, Due: 1}},
		},
		"a healthy one is not awaited": {last: rpc.LastKnown{Healthy: a1}, counts: starling.Counts{Target: 1, Staged: 1, Due: 1, Healthy: 1}, faults: groups{notAwaited}},
		"a failed one is not awaited":  {last: rpc.LastKnown{Failed: a1}, counts: starling.Counts{Target: 1, Due: 1, Failed: 1}, faults: groups{notAwaited}},
		"before its wave, it is awaited to fetch": {
			laterWave: true, counts: starling.Counts{Target: 1}, faults: groups{{Fault: unresponsive, Machines: 1, Names: name, Target: 1}},
		},
		"before its wave, a healthy one is only staged": {laterWave: true, last: rpc.LastKnown{Healthy: a1}, counts: starling.Counts{Target: 1, Staged: 1}},
		"before its wave, a failed one is due":          {laterWave: true, last: rpc.LastKnown{Failed: a1}, counts: starling.Counts{Target: 1, Due: 1, Failed: 1}},
		"an upgrade does not leave it behind":           {upgrade: true, counts: due, awaited: name},
		"an ephemeral one is not blamed on the release": {ephemeral: true, counts: due, faults: groups{lostBefore}},
		"nor is one that was lost at the first count":   {neverCounted: true, counts: due, faults: groups{lostBefore}},
		"nor is one that was broken before the start":   {brokenBefore: groups{{Machines: 1, Names: name}}, counts: due, faults: groups{lostBefore}},
		"a later fault or another machine's is no excuse": {
			brokenBefore: groups{{AfterStart: true, Machines: 1, Names: name}, {Machines: 1, Names: []string{"a0"}}}, counts: due, faults: groups{lostAfter},
		},
		"one that shut down is only absent": {left: a1, counts: starling.Counts{Absent: 1, AbsentSamples: []starling.MachineName{{Node: "a1", Region: "east"}}}},
	} {
		t.Run(rule, func(t *testing.T) {
			l, g := newLeader(t, "a0"), activeGoal("web", 1)
			g.Cutoff, g.Deadline, g.Deploy.Upgrade = 0, l.Now, c.upgrade
			if !c.laterWave {
				g.RankLimits = map[string]starling.Rank{"east/a": starling.CutoffAll.Limit()}
			}
			if c.ephemeral {
				l.enrol("a1", starling.JoinToken{RemoveAfter: starling.Duration(time.Hour)})
			} else {
				l.join("a1")
			}
			app := reportOn(g, starling.Counts{})
			app.Faults = c.brokenBefore
			l.hear("a0 a1", app)
			if !c.neverCounted {
				l.board.CountForDeployment(g, l.Now)
			}
			app.Faults, app.LastKnown = nil, c.last
			for range 2 { // a recount changes nothing
				app.Serving++
				r := l.report("a0", app)
				r.Left = c.left
				l.record(r)
				got := l.board.CountForDeployment(g, l.Now)
				equal(t, "counts", got.Counts, c.counts)
				equal(t, "faults", got.Faults, c.faults)
				equal(t, "awaited", got.Awaited, c.awaited)
			}
		})
	}
}

func TestNewMachinesAndThoseOfASilentCellAreAwaitedNotLeftBehind(t *testing.T) {
	l, g := newLeader(t, "a0"), activeGoal("web", 1)
	l.hear("a0")
	l.board.CountForDeployment(g, l.Now)
	l.join("a1")
	l.wait(0)
	got := l.board.CountForDeployment(g, l.Now)
	equal(t, "awaited after a1 joined", got.Awaited, []string{"a1"})
	equal(t, "faults after a1 joined", got.Faults, nil)
	l.wait(10 * time.Second)
	equal(t, "awaited in a silent cell", l.board.CountForDeployment(g, l.Now).Awaited, []string{"a0", "a1"})
}

func TestOnlyKnownFaultsOfLiveMachinesAreListed(t *testing.T) {
	l := newMixedRegion(t)
	padded := func(names string, size int) starling.Slots {
		return append(l.slots(names), make(starling.Slots, size-1)...)
	}
	r := l.report("a0 a1 a4")
	r.Alive.Set(3) // an empty slot
	r.Faults = map[starling.NodeFault]starling.Slots{
		starling.FaultDiskFull: padded("a0 a2", 188), starling.FaultDiskError: padded("a1", 189), "unknown": l.slots("a4"), starling.FaultStalled: {1 << 3},
	}
	l.record(r)
	equal(t, "broken", l.board.BrokenMachines(), []starling.BrokenNode{{Node: "a0", Region: "east", Role: starling.RoleMachine, Fault: starling.FaultDiskFull}})
}
