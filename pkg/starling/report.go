package starling

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/namelist"
)

// MachineState is where a machine stands with a goal.
type MachineState string

// The states, in the order in which a machine passes them.
const (
	MachineFetching   MachineState = "fetching"
	MachineStaged     MachineState = "staged"
	MachineActivating MachineState = "activating"
	MachineHealthy    MachineState = "healthy"
	MachineFailed     MachineState = "failed" // back on the release before
)

// MachineReport is one machine's word on one goal.
type MachineReport struct {
	Node       string       `json:"node"`
	App        string       `json:"app"`
	Generation Generation   `json:"generation"`
	State      MachineState `json:"state"`
	Running    Digest       `json:"running,omitzero"` // artifact of the current release
	ChunksDone int          `json:"chunks_done"`
	// ChunksTotal is the artifact's; 0: the manifest is not had yet.
	ChunksTotal int        `json:"chunks_total,omitempty"`
	Bytes       Bytes      `json:"bytes"`
	Reason      string     `json:"reason,omitempty"` // of a failure, or what else is to be known; MaxReasonBytes at most
	Ailing      bool       `json:"ailing,omitempty"` // the release was well here and is not any more
	Kept        []Digest   `json:"kept,omitempty"`   // releases on disk
	Distrusted  []Distrust `json:"distrusted,omitempty"`
	FetchMS     int64      `json:"fetch_ms,omitempty"` // from the goal's fetch stage to the release on disk, or until now
	Bound       Bound      `json:"bound,omitempty"`    // what most of that time was spent on
	// Leaving: the goal no longer targets this machine. State is staged until its turn has come
	// to stop the app, activating while it does, and healthy once it has.
	Leaving bool `json:"leaving,omitempty"`
	// RankLimits is always true. Only speakers of 0.7.0 read it.
	RankLimits bool `json:"rank_limits,omitempty"`
	// User is whom the machine runs the app as if its file does not say so: a name, or OwnUser. Empty: a program that does not tell.
	User string `json:"user,omitempty"`
	// Serves is what can be reached on the machine; nil: nothing, or a program that does not tell.
	Serves *Serving `json:"serves,omitempty"`
	// ProxyErrors counts the errors that the app's proxies have recently returned themselves. ProxyErrorText describes them.
	ProxyErrors    int64  `json:"proxy_errors,omitempty"`
	ProxyErrorText string `json:"proxy_error_text,omitempty"`
	// Traffic is nil without the HTTP proxy.
	Traffic *TrafficReport `json:"traffic,omitempty"`
	// Remark is set only while the machine is activating.
	Remark Remark `json:"remark,omitzero"`
	// RunningDeployment is the deployment of the current release. It is empty if nothing runs.
	RunningDeployment string `json:"running_deployment,omitempty"`
	// RunningRestart is that deployment's generation if it was a restart.
	RunningRestart Generation `json:"running_restart,omitzero"`
	// Fault is set if the machine's own fault keeps it from the goal. FaultAfterStart is as in FaultGroup.
	Fault           NodeFault `json:"fault,omitempty"`
	FaultAfterStart bool      `json:"fault_after_start,omitempty"`
	// Cause is the code of Reason. Previous says that Reason names a problem of the release that the goal has yet to replace.
	Cause    Cause `json:"cause,omitempty"`
	Previous bool  `json:"previous,omitempty"`
	// Parts locates the fields of Reason. Read them with FailureOf.
	Parts ReasonParts `json:"parts,omitzero"`

	Stability Stability `json:"stability,omitzero"`

	// UnhealthySince is when the machine became ailing or failed, by its clock. Agents of 0.7.0 omit it.
	UnhealthySince time.Time `json:"unhealthy_since,omitzero"`
}

// Unhealthy reports whether the app is ailing or has failed on the machine.
func (r *MachineReport) Unhealthy() bool { return r.Ailing || r.State == MachineFailed }

// Earliest returns the earlier of two times. A zero time counts as unknown.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Bounds of what a merged report names.
const (
	MaxFailureSamples  = 5
	MaxAccusedSamples  = 8
	MaxSlowestMachines = 5
	MaxAbsentSamples   = 5
)

// FailureSample is one machine's failure.
type FailureSample struct {
	Node   string `json:"node"`
	Region string `json:"region"`
	Reason string `json:"reason"` // for people

	// Cause and Previous are as in MachineReport. Fault is set if the machine is to blame. All three can apply at once.
	// Read them with EffectiveCause, ConcernsPrevious and ConcernsMachine.
	Cause    Cause     `json:"cause,omitempty" audit:"-"`
	Previous bool      `json:"previous,omitempty" audit:"-"`
	Fault    NodeFault `json:"fault,omitempty" audit:"-"`
	// Parts locates the fields of Reason. Read them with Failure.
	Parts ReasonParts `json:"parts,omitzero" audit:"-"`
}

// MachineName names a machine, for people.
type MachineName struct {
	Node   string `json:"node"`
	Region string `json:"region"`
}

// Leaving counts the machines from which a change of targets takes an app away. They stop it in
// the waves in which the targets activate, and a stop that fails counts as a failed machine.
type Leaving struct {
	Target  int `json:"target"` // alive, and run the app or have just stopped it
	Due     int `json:"due"`    // below the cutoff
	Stopped int `json:"stopped"`
	Failed  int `json:"failed,omitempty"`
}

// Add merges two disjoint counts.
func (l Leaving) Add(o Leaving) Leaving {
	return Leaving{l.Target + o.Target, l.Due + o.Due, l.Stopped + o.Stopped, l.Failed + o.Failed}
}

// Counts is the merged state of the machines that a deployment targets. Staged and
// Failed are disjoint; Staged includes Healthy.
type Counts struct {
	Target  int             `json:"target"`
	Staged  int             `json:"staged"` // hold the artifact
	Due     int             `json:"due"`    // below the cutoff
	Healthy int             `json:"healthy"`
	Failed  int             `json:"failed"`
	Absent  int             `json:"absent"` // targets that gossip does not see
	Samples []FailureSample `json:"samples,omitempty"`
	// Distrusted are sources that machines found to be lying, those accused most first.
	Distrusted []Accused `json:"distrusted,omitempty"`
	// Slowest are the machines that took longest to fetch the artifact.
	Slowest []SlowMachine `json:"slowest,omitempty"`
	// AbsentSamples are the first of those that Absent counts.
	AbsentSamples []MachineName `json:"absent_samples,omitempty"`
	Leaving       Leaving       `json:"leaving,omitzero"` // none of them is in Target
	// Joining are those of Target that the app's former targets did not choose, where there were others.
	Joining int `json:"joining,omitempty"`
	// AbsentLeaving counts the absent or silent machines that are no longer targets, and may still run the app. Cordoned counts the
	// other cordoned machines among present and former targets. Neither is in another count.
	AbsentLeaving int `json:"absent_leaving,omitempty"`
	Cordoned      int `json:"cordoned,omitempty"`
	// Broken counts the broken machines that the deployment leaves behind. They are in no other count.
	Broken int `json:"broken,omitempty"`
	// BrokenSamples are the first of them.
	BrokenSamples []BrokenNode `json:"broken_samples,omitempty"`
}

// Settled reports whether no machine is awaited: each that is due has done its part, or failed.
func (c *Counts) Settled() bool {
	return c.Healthy+c.Failed >= c.Due && c.Leaving.Stopped+c.Leaving.Failed >= c.Leaving.Due
}

// FirstAbsent returns the first MaxAbsentSamples of machines, by region and name. It reorders all.
func FirstAbsent(all []MachineName) []MachineName {
	slices.SortFunc(all, func(a, b MachineName) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	return all[:min(len(all), MaxAbsentSamples)]
}

// Add merges two disjoint counts.
func (c Counts) Add(o Counts) Counts {
	c.Target += o.Target
	c.Staged += o.Staged
	c.Due += o.Due
	c.Healthy += o.Healthy
	c.Failed += o.Failed
	c.Absent += o.Absent
	c.Samples = firstSamples(c.Samples, o.Samples)
	c.Distrusted = MergeAccused(slices.Concat(c.Distrusted, o.Distrusted))
	c.Slowest = SlowestOf(slices.Concat(c.Slowest, o.Slowest))
	c.AbsentSamples = FirstAbsent(slices.Concat(c.AbsentSamples, o.AbsentSamples))
	c.Leaving = c.Leaving.Add(o.Leaving)
	c.Joining += o.Joining
	c.AbsentLeaving += o.AbsentLeaving
	c.Cordoned += o.Cordoned
	c.Broken += o.Broken
	c.BrokenSamples = FirstBroken(slices.Concat(c.BrokenSamples, o.BrokenSamples))
	return c
}

// RegionReport is a region's word to an app's home about one goal.
type RegionReport struct {
	Region     string      `json:"region"`
	App        string      `json:"app"`
	Generation Generation  `json:"generation"`
	Revision   uint64      `json:"revision"` // of the goal that the counts are about
	Placing    Placing     `json:"placing"`
	Counts     Counts      `json:"counts"`
	Bytes      Bytes       `json:"bytes"`
	Marks      RegionMarks `json:"marks,omitzero"`
	Progress   Progress    `json:"progress,omitempty"` // of the machines in cells
	Fetch      Durations   `json:"fetch,omitempty"`    // of those that hold the artifact
	Ailing     *Ailing     `json:"ailing,omitempty"`   // machines where a release was well and is not any more
	Pools      []WavePool  `json:"pools,omitempty"`    // while a wave selects only some machines

	Traffic  *TrafficReport `json:"traffic,omitempty"`
	Upgrades MemberUpgrades `json:"upgrades,omitzero"`
	Remarks  []RemarkGroup  `json:"remarks,omitempty"`
	// CaughtUp says that the machines run the release before this goal, whose post hook the region has missed.
	CaughtUp bool `json:"caught_up,omitempty"`

	Faults  []FaultGroup `json:"faults,omitempty"`
	Awaited []string     `json:"awaited,omitempty"` // the first machines that have yet to do what the goal asks

	Stability Stability `json:"stability,omitzero"`
}

// AbsentNames names the first of the absent machines and counts the others.
func (c *Counts) AbsentNames() string {
	var names []string
	for _, m := range c.AbsentSamples {
		names = append(names, m.Region+"/"+m.Node)
	}
	return namelist.Of(names, c.Absent)
}
