package appstate

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Offered returns the releases whose assets the machine keeps, the last used first. One may still be downloading.
func (r *Record) Offered() (offered []starling.Digest) {
	for _, e := range r.Releases {
		if !e.Withdrawn {
			offered = append(offered, e.Artifact)
		}
	}
	return offered
}

// followEarlier marks the releases in Goal.Earlier of a new generation as used, so that they are kept for longer than one that
// no visitor has seen. If the machine has missed a goal, it withdraws the assets of all others: settings may have made
// them private meanwhile, and Goal.Earlier ends where the settings have changed.
func (s *State) followEarlier(g *starling.Goal) {
	if old := s.rec.Goal; old != nil && len(g.Deploy.Assets) > 0 {
		for i, e := range s.rec.Releases {
			s.rec.Releases[i].Withdrawn = e.Withdrawn || g.Generation != old.Generation.Next() || e.Artifact == g.Unseen
		}
	}
	for _, earlier := range slices.Backward(g.Earlier) {
		if s.rec.Holds(earlier) {
			s.rec.use(earlier, s.now)
		}
	}
}

// Shown returns the releases of which visitors may have pages, from this machine or another.
func (r *Record) Shown() (shown []starling.Digest) {
	if r.Running != nil {
		shown = append(shown, r.Running.Artifact)
	}
	if r.Goal == nil {
		return shown
	}
	if r.Goal.Stage.AtLeast(starling.StageActivate) {
		shown = append(shown, r.Goal.Artifact)
	}
	return append(shown, r.Goal.Earlier...)
}

// Next returns the release whose rollout can begin before this machine hears of it, or zero. One that needs an approval
// stays private until it has that.
func (r *Record) Next() starling.Digest {
	if r.Goal == nil || r.Goal.Deploy.Strategy.Approval {
		return starling.Digest{}
	}
	return r.Goal.Artifact
}

// MissingEarlier returns a goal for a release that the machine fetches only for its assets, or nil. It lacks that
// release because it has joined later, or was away. Each is tried once for a goal, and nothing waits for it.
func (s *State) MissingEarlier() *starling.Goal {
	if !s.Managed() || !s.WantsRelease() {
		return nil
	}
	for _, artifact := range s.rec.Goal.Earlier {
		if !s.rec.Holds(artifact) && !slices.Contains(s.attempts.earlier, artifact) {
			g := *s.rec.Goal
			g.Artifact, g.Kind, g.Priority, g.Deadline = artifact, starling.KindDeploy, 0, time.Time{}
			return &g
		}
	}
	return nil
}

// DownloadsEarlier reports whether the download in progress is one of MissingEarlier.
func (s *State) DownloadsEarlier() bool { return s.download != nil && s.download.earlier }

// recordEarlier lists a release that is about to be downloaded, at the place that it would have if it had run here.
func (s *State) recordEarlier(artifact starling.Digest) {
	s.rec.forget(artifact)
	at := min(1+slices.Index(s.rec.Goal.Earlier, artifact), len(s.rec.Releases))
	s.rec.Releases = slices.Insert(s.rec.Releases, at, ReleaseRecord{Artifact: artifact, UsedAt: s.now})
	s.recordChanged()
}

// EarlierGivenUp says that the download of an earlier release lacks space, or takes too long.
type EarlierGivenUp struct{}

func (EarlierGivenUp) apply(s *State) bool {
	if !s.DownloadsEarlier() || !s.downloading() {
		return false
	}
	s.emit(Log{Warning, "cannot fetch an earlier release, so this machine does not answer for its assets", []any{"artifact", s.download.artifact.Short()}})
	s.attempts.earlier = append(s.attempts.earlier, s.download.artifact)
	return true
}
