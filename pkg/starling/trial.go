package starling

import "time"

// ReleaseState says what is known of a release, which is its files and settings.
type ReleaseState string

// The states of a release.
const (
	ReleaseOnTrial  ReleaseState = "trial"    // it has not completed a watch
	ReleaseProven   ReleaseState = "proven"   // it has completed a watch, or was deployed without one
	ReleaseRejected ReleaseState = "rejected" // it has failed, or a person has rolled it back
)

// Trial is the state of a release, and what an automatic rollback needs to know of it.
type Trial struct {
	State ReleaseState `json:"state,omitempty" doc:"trial, proven or rejected; empty for a stop"`
	// WatchEnd is zero while another release rolls out, and stays so if that succeeds.
	WatchEnd time.Time `json:"watched_until,omitzero"`
	// WatchOf is the deployment that began the watch. Deploying the same release again continues it.
	// It is empty if a person has chosen a rejected release, which is then not watched.
	WatchOf string `json:"watch_of,omitempty"`
	// LastProven is the oldest release that an automatic rollback from this one may restore.
	LastProven Generation `json:"last_proven,omitzero"`

	RejectedAt time.Time `json:"rejected_at,omitzero"`
	Rejection  string    `json:"rejection,omitempty" doc:"Why the release was rejected"`
	// Cause is CauseMetric if traffic analysis has rejected the release.
	Cause Cause `json:"rejection_cause,omitempty"`
	// RolledBackBy is the person who rejected the release. It is empty if the release was rejected because it failed.
	RolledBackBy string `json:"rolled_back_by,omitempty"`

	// FailedRollback is the automatic rollback that has failed, until the leader has chosen the next step.
	FailedRollback  string `json:"failed_rollback,omitempty"`
	RollbackFailure string `json:"rollback_failure,omitempty"`
	// GaveUp says why automatic rollbacks have stopped at this release, although the app fails.
	GaveUp string `json:"gave_up,omitempty" doc:"Why automatic rollbacks have stopped at this release, although the app failed"`
}

// Doubts reports whether the release that a machine runs, which may be nil, came after the newest proven one. If so, its
// failure is no evidence that the machine is broken, and its crash rate is no baseline for another release.
func (g *Goal) Doubts(running *Goal) bool {
	return running != nil && !g.TrialSince.IsZero() && running.Generation.Compare(g.TrialSince) >= 0
}
