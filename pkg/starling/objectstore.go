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
}
