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
