package cell

import (
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxDeploymentIDBytes = 64

// SetSlots records the members' slots in the roster. Reports identify dead members by their slots. Call it before SetMembers.
func (t *Tally) SetSlots(slots map[string]int) { t.slots = slots }

// inventory groups the members by what they run. Unlike the counts of a deployment, it covers reports on any
// generation, and machines that the goal does not target.
func (t *Tally) inventory(a *appTally) *rpc.Inventory {
	out := &rpc.Inventory{}
	index := map[rpc.RunState]int{}
	for _, m := range a.involved {
		n := &m.node
		e, barred := a.entries[n.Name], t.barred[n.Name]
		s := rpc.RunState{Reason: starling.CensusUnreported}
		outdated := n.Alive && m.selectors&1 != 0 && t.words[n.Name].Delivery != Delivered // other machines count by what they last ran
		reported := e != nil && e.report.State != "" && !outdated
		if reported {
			s = runState(&e.report, a.goal)
		}
		s.Selectors = m.selectors
		runs := !s.Artifact.IsZero()
		if !n.Alive {
			if slot, ok := t.slots[n.Name]; ok && runs {
				out.DeadRunning.Set(slot)
			} else if ok && reported && e.report.Leaving {
				out.DeadIdle.Set(slot)
			}
			continue
		}
		if !runs && (barred || s.Selectors == 0) {
			continue
		}
		if barred {
			s.Reason = starling.CensusCordoned
			if e.report.Leaving { // a drained machine is no target, whichever release it still runs
				s.Selectors = 0
			}
		}
		at, ok := index[s]
		if !ok {
			at = len(out.Groups)
			index[s], out.Groups = at, append(out.Groups, rpc.RunGroup{RunState: s, Example: n.Name})
		}
		out.Groups[at].Machines++
	}
	out.Groups = rpc.MergeRunGroups(out.Groups)
	return out
}

// runState extracts from a report what the machine runs, and why that is not the goal's release.
func runState(r *starling.MachineReport, g *starling.Goal) rpc.RunState {
	s := rpc.RunState{Deployment: r.RunningDeployment, Artifact: r.Running, Restart: r.RunningRestart, Ailing: r.Ailing}
	switch {
	case r.Generation != g.Generation:
		s.Reason = starling.CensusBehind
	case r.Fault != "" && r.State != starling.MachineHealthy:
		s.Reason = starling.CensusBroken
	case r.State == starling.MachineFailed:
		s.Reason = starling.CensusFailed
	case r.State == starling.MachineFetching:
		s.Reason = starling.CensusFetching
	case r.State == starling.MachineStaged && !g.IsRevert(): // a revert has no waves
		s.Reason = starling.CensusWaiting
	case r.State != starling.MachineHealthy:
		s.Reason = starling.CensusSwitching
	}
	if s.Deployment == "" && r.Serves != nil && s.Reason != starling.CensusSwitching {
		s.Deployment = r.Serves.Deployment
	}
	return s
}

// stillRuns reports whether a member was last known to run a deleted app.
func (t *Tally) stillRuns(app string) bool {
	if a := t.apps[app]; a != nil {
		for _, e := range a.entries {
			if e.report.RunningDeployment != "" {
				return true
			}
		}
	}
	return false
}
