package starling

import (
	"slices"
	"time"
)

// Upkeep is what operators and servers have decided about an app. It is no part of the spec: applying one leaves it as it is.
type Upkeep struct {
	Quota Quota `json:"quota,omitzero"`
	// Ended deployments that were created before these have lost their logs, or are forgotten.
	LogsBefore    time.Time `json:"logs_before,omitzero"`
	HistoryBefore time.Time `json:"history_before,omitzero"`
	Move          Move      `json:"move,omitzero"`
}

// Move says that an app's home has given it up for another region, which has yet to take it. Nobody changes the app meanwhile.
type Move struct {
	To    string `json:"to"`
	Epoch uint64 `json:"epoch"` // that it will have there
}

// Moving reports whether the app is between two homes.
func (a *App) Moving() bool { return a.Upkeep.Move.To != "" }

// Quota bounds what is kept of an app; the oldest goes first. A zero field is no bound.
type Quota struct {
	ArtifactBytes int64    `json:"artifact_bytes,omitempty" doc:"Maximum total size of the app's artifacts; 0 means no limit"`
	Artifacts     int      `json:"artifacts,omitempty" doc:"Maximum number of artifacts to keep; 0 means no limit"`
	Logs          int      `json:"logs,omitempty" doc:"Maximum number of finished deployments whose build and hook logs are kept; 0 means no limit"`
	History       int      `json:"history,omitempty" doc:"Maximum number of finished deployments to keep; 0 means no limit"`
	MaxAge        Duration `json:"max_age,omitempty" doc:"How long artifacts, logs and finished deployments are kept, at least 1h; 0s means no limit"`
}

// Check refuses what is no bound.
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

// Retention tells what is kept of an app, and what of it a quota deletes.
type Retention struct {
	App    string `json:"app"`
	Quota  Quota  `json:"quota"`
	Used   Room   `json:"used"`
	Excess Room   `json:"excess"`
	// What the excess is, the oldest first, MaxRetentionListed of each at most. Logs and History are IDs of deployments.
	Artifacts []*Artifact `json:"artifacts,omitempty"`
	Logs      []string    `json:"logs,omitempty"`
	History   []string    `json:"history,omitempty"`
}

// Room is an amount of what a Quota bounds.
type Room struct {
	ArtifactBytes int64 `json:"artifact_bytes"`
	Artifacts     int   `json:"artifacts"`
	Logs          int   `json:"logs"`
	History       int   `json:"history"`
}

// Discard says that an artifact, or a section of a log, was deleted: for other regions, and until the caches have dropped it.
type Discard struct {
	Digest Digest    `json:"digest"`
	Log    bool      `json:"log,omitempty"`
	Made   time.Time `json:"made"`
	At     time.Time `json:"at"`
	Swept  bool      `json:"swept,omitempty"` // from the caches of the region that keeps this record
}

// StoredLogs returns the digests under which the caches were given the sections of a deployment's log.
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
