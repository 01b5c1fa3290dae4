package appstate

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// RecordVersion is the version of the stored format.
const RecordVersion = 1

// Record is what a machine remembers of an app across restarts.
type Record struct {
	Version int `json:"version"`
	// Goal is the newest accepted. Its generation never goes back.
	Goal *starling.Goal `json:"goal,omitempty"`
	// Running is the goal whose release was last found healthy; nil: none.
	Running *starling.Goal `json:"running,omitempty"`
	// Since is the oldest generation for which any of its processes was started, if that was an earlier one.
	Since starling.Generation `json:"since,omitzero"`
	// Unfinished is the generation of Running if its revert or rollback was interrupted.
	Unfinished starling.Generation `json:"unfinished,omitzero"`
	// Failed is the generation that failed here last. It is tried again only if the machine was at fault, or becomes a target again.
	Failed *Failure `json:"failed,omitempty"`
	// Drained: the machine is to run nothing, whatever the goal.
	Drained bool `json:"drained,omitempty"`
	// Stood is how the app stood when the machine was drained last; nil: it has been activated since.
	Stood *Stood `json:"stood,omitempty"`
	// Inherited is nil in a record that an earlier release wrote.
	Inherited *Inherited `json:"inherited,omitempty"`
	// OutputMarks are in ascending order.
	OutputMarks []OutputMark `json:"output_marks,omitempty"`
	// Staged is never modified.
	Staged *StagedBuild `json:"staged,omitempty"`
	// Releases are those on disk, the last used first.
	Releases []ReleaseRecord `json:"releases"`
}

// Failure says why a generation has failed on this machine.
type Failure struct {
	Generation starling.Generation  `json:"generation"`
	Reason     string               `json:"reason"`
	Parts      starling.ReasonParts `json:"parts,omitzero"`
	Cause      starling.Cause       `json:"cause,omitempty"`

	Artifact starling.Digest `json:"artifact,omitzero"`
	blame.Finding
	History blame.Starts `json:"history,omitzero"`
	Retry   bool         `json:"retry,omitempty"` // once the machine works again
}

func (f *Failure) failure() starling.Failure { return starling.FailureOf(f.Reason, f.Parts) }

// ReleaseRecord is a release on disk.
type ReleaseRecord struct {
	Artifact starling.Digest `json:"artifact"`
	Complete bool            `json:"complete"`
	UsedAt   time.Time       `json:"used_at"`
	Unused   bool            `json:"unused,omitempty"` // it was staged, and no goal has asked for it
	// Withdrawn: its assets are no longer served, because it had no visitors, or a goal that the machine missed may have withdrawn some.
	Withdrawn bool `json:"withdrawn,omitempty"`
}

// Stood is an app's state from before the machine was drained.
type Stood struct {
	Running *starling.Goal `json:"running,omitempty"`
	Failed  *Failure       `json:"failed,omitempty"`
}

// Inherited is the behaviour of an earlier agent that an app keeps after the upgrade.
type Inherited struct {
	// Literal tells for each expandable argument whether that agent passed it literally. It never changes.
	Literal map[string]bool `json:"literal,omitempty"`
	// SurvivesDrain: the first release kept apps running on a draining machine. It lasts until the app stops or takes a new goal.
	// Absence from the list of draining machines does not end it: the feed that the previous agent saved may be outdated.
	SurvivesDrain bool `json:"survives_drain,omitempty"`
	// Defaults is starling.DefaultsStopFirst if that agent was of 0.1.0. Other stored values have no effect.
	Defaults starling.Defaults `json:"defaults,omitempty"`
	// UnmaskedLogs is set if the app's log files may hold secrets that this machine no longer knows.
	UnmaskedLogs bool `json:"unmasked_logs,omitempty"`
	// OwnUsers is set if the agent that wrote the record gives apps their own users.
	OwnUsers bool `json:"own_users,omitempty"`
	// AgentUser names the releases that keep the agent's user nevertheless. It is never modified.
	AgentUser *EarlierReleases `json:"agent_user,omitempty"`
}

// OutputMark says that no goal older than Generation has written to the log since a time. A machine whose agent or
// servers were of an earlier release may have missed a deletion, so that its log has the output of two apps.
type OutputMark struct {
	Generation starling.Generation `json:"generation"`
	Since      time.Time           `json:"since,omitzero"` // zero: the start of the log
}

// NewRecord returns the record of an app that is new on a machine.
func NewRecord() Record { return Record{Version: RecordVersion, Inherited: &Inherited{}} }

// clone returns a copy that later changes do not affect. Goals and failures are never modified.
func (r *Record) clone() Record {
	c := *r
	c.Stood, c.Inherited = copyOf(r.Stood), copyOf(r.Inherited)
	c.OutputMarks, c.Releases = slices.Clone(r.OutputMarks), slices.Clone(r.Releases)
	return c
}

// Urgent reports whether a drain, stop, revert or rollback may be waiting for the record to be saved.
func (r *Record) Urgent() bool {
	if r.Goal == nil {
		return false
	}
	return r.Drained || r.Goal.Stopped() || r.Goal.EffectiveKind().Urgent()
}

func (r *Record) runs(g starling.Generation) bool {
	return r.Running != nil && r.Running.Generation == g && !r.unfinished()
}

func (r *Record) failedAt(g starling.Generation) bool {
	return r.Failed != nil && r.Failed.Generation == g
}

func (r *Record) survivesDrain() bool { return r.Inherited != nil && r.Inherited.SurvivesDrain }

// endInheritedDrain makes the app stop at the next drain, like any other.
func (r *Record) endInheritedDrain() {
	if r.survivesDrain() {
		r.Inherited.SurvivesDrain = false
	}
}

// release returns the entry of an artifact, or nil.
func (r *Record) release(artifact starling.Digest) *ReleaseRecord {
	i := slices.IndexFunc(r.Releases, func(e ReleaseRecord) bool { return e.Artifact == artifact })
	if i < 0 {
		return nil
	}
	return &r.Releases[i]
}

// Holds reports whether all of an artifact is on disk.
func (r *Record) Holds(artifact starling.Digest) bool {
	e := r.release(artifact)
	return e != nil && e.Complete
}

// use puts an artifact first among the releases, adding it if need be.
func (r *Record) use(artifact starling.Digest, now time.Time) {
	e := ReleaseRecord{Artifact: artifact}
	if old := r.release(artifact); old != nil {
		e = *old
		r.forget(artifact)
	}
	e.UsedAt, e.Unused, e.Withdrawn = now, false, false
	r.Releases = slices.Insert(r.Releases, 0, e)
}

func (r *Record) complete(artifact starling.Digest, now time.Time) {
	if r.release(artifact) == nil {
		r.use(artifact, now)
	}
	r.release(artifact).Complete = true
}

// Discard notes that a complete release was found unusable at the agent's start, so that it cannot be restored.
func (r *Record) Discard(artifact starling.Digest) {
	r.release(artifact).Complete = false
	if hasArtifact(r.Running, artifact) {
		r.Running = nil
	}
}

func (r *Record) forget(artifact starling.Digest) {
	r.Releases = slices.DeleteFunc(r.Releases, func(e ReleaseRecord) bool { return e.Artifact == artifact })
}

// pinned reports whether a release must stay on disk.
func (r *Record) pinned(artifact starling.Digest) bool {
	previous := r.Goal != nil && r.Goal.Previous == artifact
	return previous || hasArtifact(r.Running, artifact) || hasArtifact(r.Goal, artifact)
}

func hasArtifact(g *starling.Goal, artifact starling.Digest) bool {
	return g != nil && g.Artifact == artifact
}

// surplus returns the releases beyond the keep last used, and those that were
// begun and are no longer wanted.
func (r *Record) surplus(keep int) []starling.Digest {
	var out []starling.Digest
	kept := 0
	for _, e := range r.Releases {
		switch {
		case r.pinned(e.Artifact):
			kept++
		case e.Complete && !e.Unused && kept < keep:
			kept++
		case hasArtifact(r.staging(), e.Artifact):
		default:
			out = append(out, e.Artifact)
		}
	}
	return out
}

// Kept lists the complete releases.
func (r *Record) Kept() []starling.Digest {
	var out []starling.Digest
	for _, e := range r.Releases {
		if e.Complete {
			out = append(out, e.Artifact)
		}
	}
	return out
}
