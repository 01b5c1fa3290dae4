package starling

import (
	"cmp"
	"slices"
	"time"
)

// Event types about a release after its deployment has ended.
const (
	EventDeploymentUnhealthy = "deployment.unhealthy" // nothing reverts it; Detail: why, and the rollback command
	EventDeploymentReverted  = "deployment.reverted"  // its watch has started a rollback; Detail: which, and why
)

// Ailing counts the machines on which a release has turned unhealthy but has not yet been declared failed.
type Ailing struct {
	Machines int             `json:"machines"`
	Samples  []FailureSample `json:"samples,omitempty"` // MaxFailureSamples at most
}

// Add merges the counts of disjoint sets of machines. Nil means none.
func (a *Ailing) Add(o *Ailing) *Ailing {
	switch {
	case a == nil:
		return o
	case o == nil:
		return a
	}
	return &Ailing{a.Machines + o.Machines, firstSamples(a.Samples, o.Samples)}
}

// firstSamples keeps the first few by region and name, so that the same ones are named each time.
func firstSamples(a, b []FailureSample) []FailureSample {
	s := slices.Concat(a, b)
	slices.SortFunc(s, func(a, b FailureSample) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	return s[:min(len(s), MaxFailureSamples)]
}

// Ailment describes an app that is unhealthy on machines of one region after a successful deployment there: its
// release crashes, fails its health check or its requests, or is no longer restarted.
type Ailment struct {
	App        string          `json:"app"`
	Region     string          `json:"region"`
	Deployment string          `json:"deployment"` // the deployment of the current release, or of the one being reverted
	Generation Generation      `json:"generation"`
	Artifact   Digest          `json:"artifact,omitzero"`
	Machines   int             `json:"machines"`          // unhealthy machines
	Targets    int             `json:"targets"`           // machines that should run the app
	Since      time.Time       `json:"since"`             // when the region's leader first noticed, or the machines did before its election
	Samples    []FailureSample `json:"samples,omitempty"` // some of the machines, with the reason
	// Rollback is the command that restores the previous release. It is empty if there is none, during a busy warm-up,
	// while a rollback or revert is in progress, or after automatic rollbacks have stopped.
	Rollback string `json:"rollback,omitempty"`
	// Excused says that these machines do not count against the release, for example because they are starting. Rollback is then empty.
	Excused bool `json:"excused,omitempty"`
	// Reverting says that Deployment has been withdrawn, and that its machines are returning to the previous release.
	Reverting bool `json:"reverting,omitempty"`
	// Privacy is set only between regions, for a private app. They use it to check that they agree on its permissions.
	Privacy string `json:"privacy,omitempty"`
}

// StillRunningText introduces the part of a machine's reason that is about the previous release, which still runs there.
const StillRunningText = "the release still running: "
