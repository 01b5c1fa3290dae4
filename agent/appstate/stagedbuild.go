package appstate

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StagedBuild is an artifact that the machine keeps for a later deployment. It does not count towards deploy.keep, and
// the machine needs no goal for it.
type StagedBuild struct {
	Goal *starling.Goal `json:"goal"`
	// Index is that of the feed which brought it. The feed that an agent finds on disk at its start may be older.
	Index uint64 `json:"index"`
	// Failure says why the machine has given it up.
	Failure string `json:"failure,omitempty"`
	// RetryAt is set if that was for lack of space.
	RetryAt time.Time `json:"retry_at,omitzero"`
}

const stagingRetryPause = 5 * time.Minute

// Events of staged builds.
type (
	// StagingOffered brings the app's staging goal in the feed with Index. Goal is nil if that has none. It is passed
	// after the feed's Offered, so that an artifact which has been deployed is not removed first.
	StagingOffered struct {
		Goal     *starling.Goal
		Index    uint64
		Standing Standing
	}
	// StagingAllowed says whether the machine has capacity to download this app's staged build.
	StagingAllowed bool
	// SpaceNeeded says that the disk is full, so the staged build must be removed.
	SpaceNeeded struct{}
)

// Concerns reports whether a machine is to start staging.
func (e StagingOffered) Concerns(node *starling.Node) bool {
	return !e.Standing.Drained && !e.Standing.Cordoned && targets(e.Goal, node)
}

func (e StagingOffered) apply(s *State) bool {
	if e.Standing.Cordoned { // it has not taken the goal that may have deployed the build
		return false
	}
	old := s.rec.Staged
	if old != nil && (e.Index < old.Index || targets(e.Goal, &s.node) && e.Goal.Generation == old.Goal.Generation) {
		return false
	}
	if s.rec.Staged = nil; e.Concerns(&s.node) {
		s.rec.Staged = &StagedBuild{Goal: e.Goal, Index: e.Index}
	} else if old == nil {
		return false
	}
	s.recordChanged()
	return true
}

func (e StagingAllowed) apply(s *State) bool {
	changed := s.mayStage != bool(e)
	s.mayStage = bool(e)
	return changed
}

func (SpaceNeeded) apply(s *State) bool {
	g := s.Staging()
	if g == nil || s.rec.pinned(g.Artifact) || s.rec.release(g.Artifact) == nil {
		return false
	}
	s.failStaging("too little disk space for the staged build", s.now.Add(stagingRetryPause))
	return true
}

// retryStaging reports whether a build that lacked space is wanted again.
func (s *State) retryStaging() bool {
	b := s.rec.Staged
	if b == nil || b.RetryAt.IsZero() || s.now.Before(b.RetryAt) || s.observed.Disk != "" {
		return false
	}
	s.rec.Staged = &StagedBuild{Goal: b.Goal, Index: b.Index}
	s.recordChanged()
	return true
}

func (s *State) failStaging(reason string, retryAt time.Time) {
	failed := *s.rec.Staged
	s.emit(Log{Warning, "giving up a staged build", []any{"artifact", failed.Goal.Artifact.Short(), "reason", reason}})
	failed.Failure, failed.RetryAt, s.rec.Staged = reason, retryAt, &failed
	s.recordChanged()
}

func (r *Record) staging() *starling.Goal {
	if r.Staged == nil || r.Staged.Failure != "" || r.Goal != nil && r.Goal.Deleted {
		return nil
	}
	return r.Staged.Goal
}

// Staging returns the goal of the staged build that the machine holds or wants, or nil.
func (s *State) Staging() *starling.Goal { return s.rec.staging() }

// MissingStaged returns the goal of a staged build that has yet to be downloaded, or nil.
func (s *State) MissingStaged() *starling.Goal {
	if g := s.Staging(); g != nil && s.suspension == nil && !s.rec.Holds(g.Artifact) {
		return g
	}
	return nil
}

// DownloadsStaged reports whether the download in progress serves only the staged build.
func (s *State) DownloadsStaged() bool {
	return s.download != nil && hasArtifact(s.Staging(), s.download.artifact) && !hasArtifact(s.missingRelease(), s.download.artifact)
}

// recordStaged lists a staged build that is about to be downloaded, so that its files survive a pause or a restart.
func (s *State) recordStaged(artifact starling.Digest) {
	if !slices.ContainsFunc(s.rec.Releases, func(e ReleaseRecord) bool { return e.Artifact == artifact && e.Unused }) {
		s.rec.forget(artifact)
		s.rec.Releases = append(s.rec.Releases, ReleaseRecord{Artifact: artifact, UsedAt: s.now, Unused: true})
		s.recordChanged()
	}
}

// StagingStatus returns the report on the staged build, and false if there is none.
func (s *State) StagingStatus() (starling.MachineReport, bool) {
	b := s.rec.Staged
	if b == nil {
		return starling.MachineReport{}, false
	}
	m := starling.MachineReport{Node: s.node.Name, App: b.Goal.App, Generation: b.Goal.Generation, State: starling.MachineFetching, RankLimits: true}
	switch {
	case s.rec.Holds(b.Goal.Artifact):
		m.State = starling.MachineStaged
	case !b.RetryAt.IsZero():
		m.State, m.Reason, m.Fault = starling.MachineFailed, b.Failure, starling.FaultDiskFull
	case b.Failure != "":
		m.State, m.Reason = starling.MachineFailed, b.Failure
	case s.suspension != nil:
		m.State, m.Reason = starling.MachineFailed, s.suspension.reason
	case s.DownloadsStaged():
		m.Reason, m.Fault = s.observed.Download.text(), s.observed.Download.disk()
	}
	return m, true
}

// NeedsSpace reports whether a full disk keeps the app from its goal.
func (s *State) NeedsSpace() bool { return s.retriedProblem().diskFull() }

// OnlyStages reports whether the machine knows the app only for its staged build.
func (s *State) OnlyStages() bool { return s.rec.Goal == nil && s.rec.Staged != nil }
