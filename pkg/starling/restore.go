package starling

import "time"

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
