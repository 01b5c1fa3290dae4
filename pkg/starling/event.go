package starling

import "time"

// Event is one committed change, for watchers. Index and N together order the
// events of a region without a gap in meaning: the same on each of its servers.
type Event struct {
	Index      uint64    `json:"index"` // Raft index in the region that committed it
	N          int       `json:"n"`     // position within that index
	Region     string    `json:"region"`
	At         time.Time `json:"at"`
	Type       string    `json:"type"` // noun.verb, e.g. deployment.phase
	App        string    `json:"app,omitempty"`
	Deployment string    `json:"deployment,omitempty"`
	Phase      Phase     `json:"phase,omitempty"`
	Actor      string    `json:"actor,omitempty"`
	Detail     string    `json:"detail,omitempty"`
}

// The types of events.
const (
	EventAppApplied         = "app.applied"
	EventAppDeleted         = "app.deleted" // Detail: who has ordered it
	EventDeploymentQueued   = "deployment.queued"
	EventDeploymentPhase    = "deployment.phase" // Phase; Detail: the reason
	EventDeploymentWave     = "deployment.wave"
	EventDeploymentHook     = "deployment.hook"     // Detail: which, and where it stands
	EventDeploymentPlaced   = "deployment.placed"   // Detail: the region
	EventDeploymentPromoted = "deployment.promoted" // Detail: from which step to which
	EventDeploymentUnfrozen = "deployment.unfrozen" // no freeze holds it from here on
	EventDeploymentPassed   = "deployment.passed"   // for both deployments; Detail: which goes before which
	EventDeploymentPaused   = "deployment.paused"
	EventDeploymentResumed  = "deployment.resumed"
	EventArtifactRegistered = "artifact.registered" // Detail: the digest
	EventArtifactPlaced     = "artifact.placed"     // Detail: the digest
	EventArtifactLost       = "artifact.lost"       // Detail: the digest
	EventTokenCreated       = "token.created"       // Detail: the token's ID
	EventTokenRevoked       = "token.revoked"       // Detail: the token's ID
	EventRegionJoined       = "region.joined"       // Detail: the region
	EventRegionVoted        = "region.voted"        // Detail: for whom, about whom
	EventRegionTakenOver    = "region.taken_over"   // Detail: which, by whom, how far
	EventRegionReturned     = "region.returned"     // Detail: the region
	EventRegionFenced       = "region.fenced"       // Detail: by whom, and how much nobody else had seen
	EventMachineEnrolled    = "machine.enrolled"    // Detail: the first of the entry, and how many more came in it
	EventMachineStanding    = "machine.standing"    // Detail: the machine, and what it is now
	EventWorkerStanding     = "worker.standing"     // Detail: the worker, and what it is now
	EventMachineRemoved     = "machine.removed"     // Detail: the machine
	EventCellOpened         = "cell.opened"         // Detail: the cell
	EventCellClosed         = "cell.closed"         // Detail: the cell, which has no machines any more
	EventCellSplit          = "cell.split"          // Detail: the cell, and the new one
	EventCellMerged         = "cell.merged"         // Detail: the cell, and the one that took its machines
	EventCellRotated        = "cell.rotated"        // Detail: the cell, or how many
	EventJoinTokenCreated   = "jointoken.created"   // Detail: the token's ID
	EventJoinTokenRevoked   = "jointoken.revoked"   // Detail: the token's ID
	EventWebhookCreated     = "webhook.created"     // Detail: its name
	EventWebhookDeleted     = "webhook.deleted"     // Detail: its name
	EventWebhookRotated     = "webhook.rotated"     // Detail: its name
	EventSinkRotated        = "sink.rotated"        // Detail: its name
	EventSinkCreated        = "sink.created"        // Detail: its name
	EventSinkDeleted        = "sink.deleted"        // Detail: its name
	EventAppMoving          = "app.moving"          // Detail: to which region
	EventAppMoved           = "app.moved"           // Detail: from which region
	EventAppQuota           = "app.quota_set"       // the app has the new one
	EventArtifactDeleted    = "artifact.deleted"    // Detail: the digest
	EventAppRan             = "app.ran"             // Detail: the program, without its arguments, and where
	EventSecretSet          = "app.secret_set"      // Detail: its name
	EventSecretDeleted      = "app.secret_deleted"  // Detail: its name
)
