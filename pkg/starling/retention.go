package starling

import (
	"slices"
	"time"
)

// Quota limits an app's stored artifacts, logs and history. The oldest are deleted first. A zero field means no limit.
type Quota struct {
	ArtifactBytes int64    `json:"artifact_bytes,omitempty" doc:"Maximum total size of the app's artifacts; 0 means no limit"`
	Artifacts     int      `json:"artifacts,omitempty" doc:"Maximum number of artifacts to keep; 0 means no limit"`
	Logs          int      `json:"logs,omitempty" doc:"Maximum number of finished deployments whose build and hook logs are kept; 0 means no limit"`
	History       int      `json:"history,omitempty" doc:"Maximum number of finished deployments to keep; 0 means no limit"`
	MaxAge        Duration `json:"max_age,omitempty" doc:"How long artifacts, logs and finished deployments are kept, at least 1h; 0s means no limit"`
}

// Check validates the quota.
func (q Quota) Check() error {
	for _, f := range []struct {
		name string
		n    int64
	}{{"artifact_bytes", q.ArtifactBytes}, {"artifacts", int64(q.Artifacts)}, {"logs", int64(q.Logs)}, {"history", int64(q.History)}} {
		if f.n < 0 {
			return WithHint(f.name, "use a positive number, or 0 for no limit", "%d is negative", f.n)
		}
	}
	if q.MaxAge != 0 && q.MaxAge.D() < time.Hour {
		return WithHint("max_age", "use a duration like 2160h, or 0 for no limit", "%s is less than an hour", q.MaxAge)
	}
	return nil
}

// MaxRetentionListed bounds each list of a Retention.
const MaxRetentionListed = 1000

// Retention reports an app's storage use, and what its quota deletes.
type Retention struct {
	App    string `json:"app"`
	Quota  Quota  `json:"quota"`
	Used   Room   `json:"used"`
	Excess Room   `json:"excess"`
	// The items over quota, oldest first, at most MaxRetentionListed of each. Logs and History hold deployment IDs.
	Artifacts []*Artifact `json:"artifacts,omitempty"`
	Logs      []string    `json:"logs,omitempty"`
	History   []string    `json:"history,omitempty"`
}

// Room is an amount of storage, in the units of a Quota.
type Room struct {
	ArtifactBytes int64 `json:"artifact_bytes"`
	Artifacts     int   `json:"artifacts"`
	Logs          int   `json:"logs"`
	History       int   `json:"history"`
}

// Discard is the tombstone of a deleted artifact or log section. It informs other regions, and lasts until the caches
// have dropped the data.
type Discard struct {
	Digest Digest    `json:"digest"`
	Log    bool      `json:"log,omitempty"`
	Made   time.Time `json:"made"`
	At     time.Time `json:"at"`
	Swept  bool      `json:"swept,omitempty"` // removed from the caches of the region that stores this record
}

// StoredLogs returns the digests under which the caches store the sections of the deployment's log.
func (d *Deployment) StoredLogs() []Digest {
	out := []Digest{d.BuildLog}
	for _, s := range d.Logs {
		out = append(out, s.Log)
	}
	for i := range d.Hooks {
		out = append(out, d.Hooks[i].Log)
	}
	return slices.DeleteFunc(out, Digest.IsZero)
}
