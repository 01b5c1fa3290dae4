package starling

// MaxCancelledListed bounds RollbackSummary.Cancelled.
const MaxCancelledListed = 100

// RollbackSummary describes what a rollback replaces.
type RollbackSummary struct {
	From PlanRelease `json:"from"` // what machines were last allowed to switch to
	To   PlanRelease `json:"to"`
	// Cancelled are the IDs of the unfinished deployments that it cancelled, the one in progress first.
	Cancelled []string `json:"cancelled,omitempty"`
	// Reason is set only on an automatic rollback. It says how the watched release failed.
	Reason string `json:"reason,omitempty"`
}

// IsRevert reports whether a goal restores the newest release after a deployment failed or was cancelled.
func (g *Goal) IsRevert() bool {
	return g.Priority == MaxPriority && g.Deadline.IsZero() && g.Artifact == g.Previous
}

// Reverting describes an unfinished revert, or the unfinished rollback of a watched release.
type Reverting struct {
	From     string `json:"from"`     // the deployment that failed or was cancelled
	To       Digest `json:"to"`       // the artifact of the previous release
	Machines int    `json:"machines"` // that are known not to have finished
}
