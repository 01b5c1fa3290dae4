package appstate

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Effect is an output of State.Step. Except for Remove, at most one effect of each type awaits its answer.
type Effect interface{ effect() }

// Effects on processes. Restore, Activate and Stop are operations, of which one runs at a time.
type (
	// Restore adopts or starts a release that was healthy before, and stops all others. Running may be nil.
	Restore struct {
		Running *starling.Goal
		Since   starling.Generation // processes from this generation on are adopted too
	}
	// Activate switches to a release that is on disk. If it fails, the previous one stays or comes back.
	Activate struct {
		Goal          *starling.Goal
		Unchanged     Unchanged
		PreviousFails bool // the previous release is already known not to work here
		// RejectsPrevious is set for a revert or rollback. If it is interrupted after clients have left the previous
		// release, Goal's release stays, and Switched names it.
		RejectsPrevious bool
	}
	// Stop stops the running release.
	Stop struct {
		Goal      *starling.Goal // that asks for it; nil in a drain
		Temporary bool           // it returns when the drain ends
	}
	// Adopt says that the running processes now belong to another goal.
	Adopt struct{ Goal *starling.Goal }
	// Cancel asks the operation to end early. It may be repeated, and the operation may finish regardless.
	Cancel struct {
		Cause string
		Hurry bool // a rollback is ready: do not wait for connections to drain
		// PreviousWanted says that the due goal asks for the release that is being replaced. It overrides RejectsPrevious.
		PreviousWanted bool
	}
)

// Effects on files.
type (
	// Save writes the record durably.
	Save struct{ Record Record }
	// Verify checks the provenance of a goal's artifact.
	Verify struct{ Goal *starling.Goal }
	// Download fetches a goal's artifact. Unless Recycle is zero, it includes a Remove of that release, whose files it may reuse.
	Download struct {
		Goal    *starling.Goal
		Recycle starling.Digest
	}
	// CancelDownload ends the download.
	CancelDownload struct{}
	// CheckImage checks that a goal's image can start, and stores its assets.
	CheckImage struct {
		Goal *starling.Goal
		// Serving is the running release if, by the settings, it serves until the goal's is healthy. A failed start then harms nothing.
		Serving *starling.Goal
	}
	// CancelImageCheck ends the check early. It may be repeated.
	CancelImageCheck struct{}
	// Remove removes a release from the disk.
	Remove struct{ Artifact starling.Digest }
	// Purge removes a deleted app's files, and its data if the goal says so.
	Purge struct{ Goal *starling.Goal }
)

// Other effects.
type (
	// Forget ends the life of the State. The goal must be offered again, since a new app may be waiting for the name.
	Forget struct{}
	// SetTimer asks for TimerFired.
	SetTimer struct{ After time.Duration }
	// Measure starts the statistics and the trace of a new generation.
	Measure struct{}
	// Publish says that the Status or the wanted artifacts may have changed.
	Publish struct{}
	// Log is a message for the agent's log. Args are alternating keys and values.
	Log struct {
		Level   Level
		Message string
		Args    []any
	}
)

// Level is the severity of a Log, with the values of log/slog.
type Level int

// The levels.
const (
	Info    Level = 0
	Warning Level = 4
	Error   Level = 8
)

func (Restore) effect()          {}
func (Activate) effect()         {}
func (Stop) effect()             {}
func (Adopt) effect()            {}
func (Cancel) effect()           {}
func (Save) effect()             {}
func (Verify) effect()           {}
func (Download) effect()         {}
func (CancelDownload) effect()   {}
func (CheckImage) effect()       {}
func (CancelImageCheck) effect() {}
func (Remove) effect()           {}
func (Purge) effect()            {}
func (Forget) effect()           {}
func (SetTimer) effect()         {}
func (Measure) effect()          {}
func (Publish) effect()          {}
func (Log) effect()              {}
