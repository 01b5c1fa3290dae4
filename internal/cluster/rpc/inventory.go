package rpc

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of an inventory, whatever the number of machines.
const (
	MaxRunGroups = 32 // not counting the truncated ones, of which there is one for each value of Selectors
	MaxSelectors = 4  // bits in RunState.Selectors
)

// Inventory says what the machines of a cell run of one app.
type Inventory struct {
	Groups []RunGroup `json:"groups,omitempty"` // of live machines
	// DeadRunning and DeadIdle are the dead members whose last report named a release, or confirmed its removal.
	DeadRunning starling.Slots `json:"dead_running,omitempty"`
	DeadIdle    starling.Slots `json:"dead_idle,omitempty"`
}

// RunState is what the machines of a RunGroup have in common.
type RunState struct {
	Deployment string              `json:"deployment,omitempty"`
	Artifact   starling.Digest     `json:"artifact,omitzero"` // zero: nothing runs
	Restart    starling.Generation `json:"restart,omitzero"`  // see MachineReport.RunningRestart
	// Selectors says which targets match. In a cell's report, bit 0 stands for the goal's and bit i+1 for Goal.Former[i].
	// In an AppCount it is 1 for targets of the wanted release, and otherwise 0.
	Selectors uint8                 `json:"selectors,omitempty"`
	Reason    starling.CensusReason `json:"reason,omitempty"` // why they have not reached the goal
	Ailing    bool                  `json:"ailing,omitempty"`
}

// RunGroup counts machines in the same state.
type RunGroup struct {
	RunState
	Machines int    `json:"machines"`
	Example  string `json:"example,omitempty"` // the first machine by name
}

// MergeRunGroups adds up groups in the same state, largest first. Those beyond MaxRunGroups lose their release, but are still counted.
func MergeRunGroups(groups []RunGroup) []RunGroup {
	out := sumRunGroups(groups)
	if len(out) <= MaxRunGroups {
		return out
	}
	for i := MaxRunGroups; i < len(out); i++ {
		out[i].RunState = RunState{Selectors: out[i].Selectors, Reason: starling.CensusTruncated}
	}
	return sumRunGroups(out)
}

func sumRunGroups(groups []RunGroup) (out []RunGroup) {
	index := map[RunState]int{}
	for _, g := range groups {
		if i, ok := index[g.RunState]; ok {
			out[i].Machines += g.Machines
			out[i].Example = min(cmp.Or(out[i].Example, g.Example), cmp.Or(g.Example, out[i].Example))
		} else if g.Machines > 0 {
			index[g.RunState], out = len(out), append(out, g)
		}
	}
	slices.SortStableFunc(out, func(a, b RunGroup) int { return cmp.Compare(b.Machines, a.Machines) })
	return out
}
