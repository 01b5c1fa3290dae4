package starling

import (
	"cmp"
	"slices"
)

// NodeFault says why a live node is broken. One rule holds for machines, workers and caches: a node is broken if it
// fails at work that does not involve the new release. Later versions may have more faults.
type NodeFault string

// The faults.
const (
	FaultDiskFull        NodeFault = "disk_full"
	FaultDiskReadOnly    NodeFault = "disk_read_only"
	FaultDiskError       NodeFault = "disk_error"
	FaultNoServers       NodeFault = "no_servers"
	FaultUnresponsive    NodeFault = "unresponsive"
	FaultStalled         NodeFault = "stalled"
	FaultPreviousRelease NodeFault = "previous_release"
	FaultCannotBuild     NodeFault = "cannot_build"
)

var faultTexts = map[NodeFault]string{
	FaultDiskFull:        "the disk is full",
	FaultDiskReadOnly:    "the disk is read-only",
	FaultDiskError:       "the disk cannot be written",
	FaultNoServers:       "the servers cannot be reached",
	FaultUnresponsive:    "the agent does not answer",
	FaultStalled:         "the disk or network has stalled",
	FaultPreviousRelease: "the previous release fails too",
	FaultCannotBuild:     "builds cannot run",
}

// Known reports whether this version defines the fault.
func (f NodeFault) Known() bool { return faultTexts[f] != "" }

// Text describes the fault in a clause.
func (f NodeFault) Text() string { return cmp.Or(faultTexts[f], string(f)) }

// MaxListedBroken bounds the broken nodes that a deployment's result or a region's status names.
const MaxListedBroken = 20

// BrokenNode is a node that is alive, but cannot do the work of a role.
type BrokenNode struct {
	Node   string    `json:"node"`
	Region string    `json:"region"`
	Role   Role      `json:"role"`
	Fault  NodeFault `json:"fault"`
	Detail string    `json:"detail,omitempty"`
}

// FullMachineHint says how a machine's apps can use less of its disk.
const FullMachineHint = "a machine needs less space with a lower deploy.keep in its apps' files, and after `starling app clean APP`"

// IsFullMachine reports whether FullMachineHint applies to the node.
func (n BrokenNode) IsFullMachine() bool { return n.Role == RoleMachine && n.Fault == FaultDiskFull }

// FirstBroken returns the first MaxListedBroken nodes by region and name. It reorders all.
func FirstBroken(all []BrokenNode) []BrokenNode {
	slices.SortFunc(all, func(a, b BrokenNode) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	return all[:min(len(all), MaxListedBroken)]
}

// FaultGroup counts the machines that one fault keeps from a goal. The report's Counts still include them, because only
// the app's home decides whether the rollout continues without them.
type FaultGroup struct {
	Fault NodeFault `json:"fault"`
	// AfterStart says that the fault appeared once the release could start there, so the release may be its cause.
	AfterStart bool     `json:"after_start,omitempty"`
	Machines   int      `json:"machines"`
	Down       int      `json:"down,omitempty"`  // those that have failed, and whose previous release is unhealthy
	Names      []string `json:"names,omitempty"` // sorted, MaxListedBroken at most

	// The group's part of Counts. Its other machines count as absent or healthy there.
	Target  int     `json:"target,omitempty"`
	Staged  int     `json:"staged,omitempty"`
	Due     int     `json:"due,omitempty"`
	Failed  int     `json:"failed,omitempty"`
	Leaving Leaving `json:"leaving,omitzero"`
}

// HasFailed reports whether the group's machines have failed. Otherwise none of them has, and they keep trying.
func (g FaultGroup) HasFailed() bool { return g.Failed+g.Leaving.Failed > 0 }

// AddFaultGroups merges the groups of disjoint sets of machines in one region. It does not modify its arguments.
func AddFaultGroups(groups []FaultGroup, more ...FaultGroup) []FaultGroup {
	groups = slices.Clone(groups)
	for _, m := range more {
		i := slices.IndexFunc(groups, func(g FaultGroup) bool {
			return g.Fault == m.Fault && g.AfterStart == m.AfterStart && g.HasFailed() == m.HasFailed()
		})
		if i < 0 {
			i, groups = len(groups), append(groups, FaultGroup{Fault: m.Fault, AfterStart: m.AfterStart})
		}
		g := &groups[i]
		g.Machines += m.Machines
		g.Down += m.Down
		g.Target += m.Target
		g.Staged += m.Staged
		g.Due += m.Due
		g.Failed += m.Failed
		g.Leaving = g.Leaving.Add(m.Leaving)
		g.Names = FirstNames(MaxListedBroken, g.Names, m.Names)
	}
	return groups
}

// FirstNames returns the first n names of two lists, sorted.
func FirstNames(n int, a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return all[:min(len(all), n)]
}
