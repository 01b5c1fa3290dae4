package appstate

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// surplus returns the releases beyond those to be kept, unless they are in use.
func (s *State) surplus() []starling.Digest {
	keep := 0
	if g := s.rec.Goal; g != nil && !g.Deleted {
		keep = max(1, g.Deploy.Keep)
	}
	return slices.DeleteFunc(s.rec.surplus(keep), s.inUse)
}

// inUse reports whether work in progress uses a release's directory.
func (s *State) inUse(artifact starling.Digest) bool {
	if s.download != nil && s.download.artifact == artifact {
		return true
	}
	if s.operation != nil && hasArtifact(s.operation.Goal, artifact) {
		return true
	}
	return slices.Contains(s.observed.Runs, artifact) || s.removing[artifact] || hasArtifact(s.image.pending, artifact)
}

func (s *State) removeSurplus() {
	for _, artifact := range s.surplus() {
		s.retire(artifact)
		s.emit(Remove{artifact})
	}
}

// retireOne retires and returns the last used surplus release that is complete; zero: there is none.
func (s *State) retireOne() starling.Digest {
	for _, artifact := range s.surplus() {
		if s.rec.Holds(artifact) {
			s.retire(artifact)
			return artifact
		}
	}
	return starling.Digest{}
}

func (s *State) retire(artifact starling.Digest) {
	s.rec.forget(artifact)
	s.removing[artifact] = true
	s.recordChanged()
}

func (e ReleaseLost) apply(s *State) bool {
	if !s.rec.Holds(e.Artifact) {
		return false
	}
	s.logError("a release has been removed from this machine; it will be fetched again if needed", "artifact", e.Artifact.Short())
	s.rec.release(e.Artifact).Complete = false
	s.attempts.earlier = slices.DeleteFunc(s.attempts.earlier, func(d starling.Digest) bool { return d == e.Artifact })
	s.removing[e.Artifact] = true
	s.recordChanged()
	s.emit(Remove(e))
	return true
}

func (e Removed) apply(s *State) bool {
	delete(s.removing, e.Artifact)
	if e.Problem != nil {
		s.emit(Log{Warning, "failed to remove an old release; will retry at the next start", []any{"artifact", e.Artifact.Short(), "error", e.Problem.Text}})
	} else {
		s.logInfo("old release removed", "artifact", e.Artifact.Short())
	}
	return true
}

// stopped reports whether nothing runs, and nothing would after a restart.
func (s *State) stopped() bool { return s.Phase() == Idle && s.rec.Running == nil && s.saved() }

func (s *State) hasReleases() bool {
	return len(s.rec.Releases) > 0 || len(s.removing) > 0 || s.download != nil
}

func (s *State) purgeIfDeleted() {
	if s.rec.Goal.Deleted && s.stopped() && !s.hasReleases() {
		s.purging = s.rec.Goal
		s.emit(Purge{s.purging})
	}
}

func (e Purged) apply(s *State) bool {
	switch {
	case e.Problem != nil:
		s.logError("cannot clean up after the deleted app; retrying", "error", e.Problem.Text)
		s.purging = nil
		s.retryLater()
	case s.purging == s.rec.Goal:
		s.logInfo("the app was deleted", "with_its_data", s.rec.Goal.Wipe)
		s.emit(Forget{})
	default: // a newer goal has arrived meanwhile
		s.purging = nil
		s.recordChanged()
		return true
	}
	return false
}
