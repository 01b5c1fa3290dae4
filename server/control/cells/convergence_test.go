package cells

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Machines deploy two apps while messages are lost and reordered, gossip flaps, agents restart and leaders change.
// Lost gossip about terms is never repeated, and one member may never learn that the speaker is back.
func TestReportsConverge(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const machines, faultsLast = 8, 20 * time.Second
	for seed := range uint64(200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			goals := []*starling.Goal{activeGoal("api", 1), activeGoal("web", 1)}
			s := newCellSim(t, seed, machines, goals...)
			s.lossyUntil = s.Now.Add(faultsLast)
			misinformed := s.members[machines-1]
			failed := map[string]int{}
			for _, g := range goals {
				for _, m := range s.members {
					states := []starling.MachineState{starling.MachineFetching, starling.MachineStaged, starling.MachineHealthy}
					if m != misinformed && s.rng.IntN(4) == 0 {
						states = append(states, starling.MachineFailed)
						failed[g.App]++
					}
					var at time.Duration
					for _, state := range states {
						at += s.upTo(faultsLast - at)
						s.after(at, func() { s.report(m, state, g) })
					}
				}
			}
			for range s.rng.IntN(12) {
				s.after(s.upTo(faultsLast), s.injectFault)
			}
			s.run(faultsLast)
			s.setDead(misinformed, s.members[0], seed%2 == 0)
			for _, wait := range []time.Duration{10 * time.Second, 5 * time.Second} {
				s.run(wait)
				for _, g := range goals {
					well := machines - failed[g.App]
					s.want("after the last fault", g, starling.Counts{Target: machines, Due: machines, Staged: well, Healthy: well, Failed: failed[g.App]})
				}
			}
		})
	}
}

// injectFault causes one random fault, which ends with the lossy period at the latest.
func (s *cellSim) injectFault() {
	m := s.members[s.rng.IntN(1+s.rng.IntN(len(s.members)))] // mostly relays
	switch s.rng.IntN(6) {
	case 0:
		s.electLeader()
	case 1:
		s.start(m)
	default:
		for _, observer := range s.members {
			if s.rng.IntN(3) > 0 {
				s.setDead(observer, m, true)
				s.after(min(s.upTo(8*time.Second), s.lossyUntil.Sub(s.Now)), func() { s.setDead(observer, m, false) })
			}
		}
	}
}

// A member that becomes a relay again still has its earlier long poll under way, which brings no roster.
func TestReturningRelaySpeaksAtOnce(t *testing.T) {
	g := activeGoal("web", 1)
	s := newCellSim(t, 1, 4, g)
	last := s.members[3]
	for _, dead := range []bool{true, false, true} {
		s.run(time.Second)
		s.setDead(last, s.members[0], dead)
	}
	for _, m := range s.members[:3] {
		s.setDead(last, m, true)
		s.setDead(m, last, true)
	}
	s.report(last, starling.MachineHealthy, g)
	s.run(5 * time.Second)
	s.want("in a partition of its own", g, starling.Counts{Target: 4, Due: 4, Staged: 1, Healthy: 1})
}

func TestSuspectedMachineRemainsInDeployment(t *testing.T) {
	for state, want := range map[starling.MachineState]starling.Counts{
		starling.MachineFetching: {Target: 2, Due: 2, Staged: 1, Healthy: 1},
		starling.MachineStaged:   {Target: 2, Due: 2, Staged: 2, Healthy: 1},
		starling.MachineHealthy:  {Target: 2, Due: 2, Staged: 2, Healthy: 2},
		starling.MachineFailed:   {Target: 2, Due: 2, Staged: 1, Healthy: 1, Failed: 1},
	} {
		t.Run(string(state), func(t *testing.T) {
			g := activeGoal("web", 1)
			s := newCellSim(t, 1, 2, g)
			speaker, m := s.members[0], s.members[1]
			s.report(speaker, starling.MachineHealthy, g)
			s.report(m, state, g)
			for _, dead := range []bool{false, true, false} {
				s.setDead(speaker, m, dead)
				for range 15 {
					s.run(time.Second)
					s.want(fmt.Sprint("considered dead: ", dead), g, want)
				}
			}
			s.setDead(speaker, m, true)
			s.electLeader()
			s.run(3 * time.Second)
			s.want("under a new leader", g, want)
			if n := s.board.Count(g, s.Now).Counts; n.Absent != 1 {
				t.Errorf("the app's status does not show the machine as absent: %+v", n)
			}
			s.run(rpc.SuspectGrace)
			s.want("after the grace period", g, starling.Counts{Target: 1, Due: 1, Staged: 1, Healthy: 1, Absent: 1})
		})
	}
}

func TestGracePeriodEndsBeforeProgressDeadline(t *testing.T) {
	g := activeGoal("web", 1)
	g.Deploy.Strategy.ProgressDeadline = starling.Duration(9 * time.Second)
	s := newCellSim(t, 1, 2, g)
	s.setDead(s.members[0], s.members[1], true)
	s.run(6 * time.Second)
	s.want("before the deadline", g, starling.Counts{Target: 1, Due: 1, Absent: 1})
}

func TestMachineThatShutDownIsNotAwaited(t *testing.T) {
	g := activeGoal("web", 1)
	s := newCellSim(t, 1, 2, g)
	r := rpc.CellReport{Cell: s.roster.Name, Version: s.roster.Version, Relay: s.members[0].node, Alive: starling.Slots{1}, Left: starling.Slots{2}}
	if _, err := s.board.Record(s.FSM.View(), r, s.Now); err != nil {
		t.Fatal(err)
	}
	s.want("after the shutdown", g, starling.Counts{Target: 1, Due: 1, Absent: 1})
}

// The speaker goes on counting by its old roster.
func TestRemovedMachineIsNotCounted(t *testing.T) {
	for rank, role := range []string{"speaker", "member"} {
		t.Run(role, func(t *testing.T) {
			g := activeGoal("web", 1)
			s := newCellSim(t, 1, 3, g)
			for _, m := range s.members {
				s.report(m, starling.MachineHealthy, g)
			}
			s.run(time.Second)
			if err := s.Apply(raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: s.members[rank].node.Name}); err != nil {
				t.Fatal(err)
			}
			s.want("after the removal", g, starling.Counts{Target: 2, Due: 2, Staged: 2, Healthy: 2})
			s.Register("newcomer", "a", "", 100)
			for range 5 {
				s.want("with a new machine in its slot", g, starling.Counts{Target: 3, Due: 3, Staged: 2, Healthy: 2})
				s.run(time.Second)
			}
		})
	}
}

func TestReportTrafficDoesNotGrowWithApps(t *testing.T) {
	measure := func(apps int) (deploying, idle int) {
		var others []*starling.Goal
		for i := range apps - 1 {
			others = append(others, activeGoal(fmt.Sprintf("app%04d", i), 1))
		}
		s := newCellSim(t, 1, 2, others...)
		for _, m := range s.members {
			s.report(m, starling.MachineHealthy, others...)
		}
		s.run(4 * time.Second)
		s.bytes = 0
		g := activeGoal("web", 2)
		s.setGoals(append(others, g))
		for _, state := range []starling.MachineState{starling.MachineFetching, starling.MachineStaged, starling.MachineHealthy} {
			for _, m := range s.members {
				s.report(m, state, g)
			}
			s.run(time.Second)
		}
		deploying, s.bytes = s.bytes, 0
		s.run(20 * time.Second)
		t.Logf("%d apps: %d bytes for a deployment, %d in 20 idle seconds", apps, deploying, s.bytes)
		for _, g := range s.feed.Goals {
			if n := s.board.Count(g, s.Now).Counts; n.Healthy != 2 {
				t.Fatalf("app %s of %d: %+v", g.App, apps, n)
			}
		}
		return deploying, s.bytes
	}
	deployingOne, idleOne := measure(1)
	if deploying, idle := measure(2000); deploying > deployingOne*11/10 || idle > idleOne*11/10 {
		t.Error("traffic grows with the number of apps")
	}
}
