package starling

import "time"

// ObjectStoreStatus describes a region's copies in the object store.
type ObjectStoreStatus struct {
	URL       string `json:"url"`
	Directory string `json:"directory,omitempty"` // below URL; only this region writes there
	// Listed is false until the leader has read the directory. Until then the counts are zero.
	Listed       bool  `json:"listed"`
	Stored       int   `json:"stored"`        // retained artifacts that are complete in the directory
	Backlog      int   `json:"backlog"`       // artifacts still to be copied
	BacklogBytes int64 `json:"backlog_bytes"` // their total size, including chunks that are already stored
	Unavailable  int   `json:"unavailable"`   // artifacts of releases that neither the caches nor the store can supply

	LastSnapshot time.Time `json:"last_snapshot,omitzero"`
	Error        string    `json:"error,omitempty"` // of the operations whose last attempt failed

	// Healthy says that a restore would bring back everything up to RestorableUntil, and that no problem is known.
	Healthy bool `json:"healthy"`
	// RestorableUntil is the time of the newest state in the store. It is the present if nothing has changed since.
	RestorableUntil time.Time `json:"restorable_until,omitzero"`
	UnsavedMS       int64     `json:"unsaved_ms"`          // how far RestorableUntil lies back
	Incomplete      int       `json:"incomplete"`          // artifacts of running releases and rollback targets that a restore would lack
	CheckedAt       time.Time `json:"checked_at,omitzero"` // when the leader last began to look for missing objects
	// Problems would make a restore or a refill fail: unsaved keys, and the store's refusals on any node.
	// It is nil without any, and a pointer so that ObjectStoreStatus stays comparable.
	Problems *[]ObjectStoreProblem `json:"problems,omitempty"`
}

// ObjectStoreProblem is a reason why a restore or a refill would fail.
type ObjectStoreProblem struct {
	Node string `json:"node"`
	Text string `json:"text"`
	Hint string `json:"hint,omitempty"`
}

// MaxRestoreChanges bounds the changes of one kind and effect that a restore lists. One more entry counts the rest.
const MaxRestoreChanges = 200

// RestoreEffect says what a restore does to something that differs from the snapshot.
type RestoreEffect string

// The effects of a restore.
const (
	RestoreLost     RestoreEffect = "lost"     // the snapshot lacks it
	RestoreReverted RestoreEffect = "reverted" // it becomes what the snapshot says
	RestoreKept     RestoreEffect = "kept"     // it stays as it is
	RestoreUnknown  RestoreEffect = "unknown"  // the servers cannot tell, so the operator must check
)

// RestoreChange is one difference between a region's state and a snapshot.
type RestoreChange struct {
	Effect RestoreEffect `json:"effect"`
	Kind   string        `json:"kind"` // app, release, machine, token and so on
	Name   string        `json:"name,omitempty"`
	Detail string        `json:"detail,omitempty"`
}

// ReplacedMachine is a host whose name another has taken. Its key is refused.
type ReplacedMachine struct {
	Name string    `json:"name"`
	Key  Digest    `json:"key"`
	At   time.Time `json:"at"`
}
