package rpc

import (
	"cmp"
	"slices"
	"time"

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

// AppCount is an app's status in one region.
type AppCount struct {
	starling.AppRegion
	AilingSince time.Time `json:"ailing_since,omitzero"`
	Frozen      string    `json:"frozen,omitempty"` // the freeze that blocks its deployment; reported by its home region
	// Waits are those of deployment Next. Only the app's home reports them.
	Next  string          `json:"next,omitempty"`
	Waits []starling.Wait `json:"waits,omitempty"`
	// Inventory is nil if the region has no goal of the app.
	Inventory *RegionInventory `json:"inventory,omitempty"`
	// ReleaseTraffic has no totals. The server that asks derives AppRegion.Traffic from it.
	ReleaseTraffic []starling.ReleaseTraffic `json:"release_traffic,omitempty"`
}

// AppCountChanges has the counts that changed after the caller's index, or all counts if the caller named another log.
type AppCountChanges struct {
	Log   string              `json:"log"`
	Index uint64              `json:"index"`
	Apps  map[string]AppCount `json:"apps,omitempty"`
}

// RegionInventory says what a region's machines run of one app.
type RegionInventory struct {
	Generation      starling.Generation `json:"generation"` // of the region's goal
	Groups          []RunGroup          `json:"groups,omitempty"`
	AbsentSince     time.Time           `json:"absent_since,omitzero"`     // of the machine that has been absent longest
	UnreportedSince time.Time           `json:"unreported_since,omitzero"` // since when the release of some live machine is unknown
	// UndoneLike maps deployments of Groups that a restore has removed to the wanted one, if their settings are equal.
	UndoneLike map[string]string `json:"undone_like,omitempty"`
}

// Total counts the machines that should run the app, or may do so.
func (c *AppCount) Total() (n int) {
	if c.Inventory == nil {
		return c.Machines + c.Absent
	}
	for i := range c.Inventory.Groups {
		n += c.Inventory.Groups[i].Machines
	}
	return n
}
