package starling

import "time"

// Bounds and default of the absence after which an ephemeral machine is removed.
const (
	MinRemoveAfter     = 10 * time.Second
	DefaultRemoveAfter = 10 * time.Minute
	MaxRemoveAfter     = 30 * 24 * time.Hour
)

// CheckRemoveAfter checks that d is between MinRemoveAfter and MaxRemoveAfter, or 0 for machines that are not ephemeral.
func CheckRemoveAfter(field string, d time.Duration) error {
	if d != 0 && (d < MinRemoveAfter || d > MaxRemoveAfter) {
		return Invalidf(field, "%s is not between %s and %s", d, MinRemoveAfter, MaxRemoveAfter)
	}
	return nil
}

// Ephemeral reports whether the machine is removed automatically when it is gone.
func (m *Machine) Ephemeral() bool { return m.RemoveAfter > 0 }

// NodeRemoval selects machines to remove. Only those that are neither alive nor revoked are removed.
type NodeRemoval struct {
	Selector string `json:"selector" doc:"Selector in the same syntax as an app's targets, such as role == web"`
	DryRun   bool   `json:"dry_run,omitempty" doc:"List the machines without removing them"`
}

// RemovedError marks an ErrNotFound for a machine that the region used to have.
type RemovedError struct{ Err error }

func (e *RemovedError) Error() string { return e.Err.Error() }

func (e *RemovedError) Unwrap() error { return e.Err }
