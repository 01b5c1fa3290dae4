package appstate

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A goal is staged in three steps: its provenance is verified, its artifact is downloaded, and its release is prepared.

// staged reports whether the goal's release is ready to start.
func (s *State) staged() bool { return s.rec.Holds(s.rec.Goal.Artifact) && !s.needsImageCheck() }

// WantsRelease reports whether the goal asks this machine to run a release, and has not failed here.
func (s *State) WantsRelease() bool { return !s.Wanted().IsZero() && !s.Failed() }

type verification struct {
	pending *starling.Goal
	passed  starling.Generation // of the goal
}

func (s *State) needsVerification() bool {
	g := s.rec.Goal
	return g.Deploy.Provenance != nil && s.WantsRelease() && s.verification.passed != g.Generation
}

// verifyGoal reports whether other work may proceed. Nothing is fetched, run or adopted before a verification has ended.
func (s *State) verifyGoal() bool {
	if s.verification.pending == nil && s.needsVerification() {
		s.verify(s.rec.Goal)
	}
	return s.verification.pending == nil
}

// stageBaseline reports whether the baseline is ready to start, and verifies it once it is on disk.
func (s *State) stageBaseline() bool {
	b := s.baseline.goal
	if !s.rec.Holds(b.Artifact) {
		return false
	}
	if b.Deploy.Provenance != nil && !s.baseline.verified {
		s.verify(b)
		return false
	}
	return true
}

func (s *State) verify(g *starling.Goal) {
	s.verification.pending = g
	s.emit(Verify{g})
}

func (e Verified) apply(s *State) bool {
	g, passed := s.verification.pending, e.Problem == nil
	s.verification.pending = nil
	if !passed {
		s.logError("refusing a release because of its provenance", "generation", g.Generation.String(), "artifact", g.Artifact.Short(), "error", e.Problem.Text)
	}
	switch {
	case g == s.baseline.goal && passed:
		s.baseline.verified = true
	case g == s.baseline.goal:
		s.baseline.failed = g.Generation
	case g != s.rec.Goal: // replaced meanwhile
	case passed:
		s.verification.passed = g.Generation
	default:
		s.failRelease(failureOf(g, e.Problem.failure().Prefixed("this machine refuses the provenance of artifact "+g.Artifact.Short()+": ")))
	}
	return true
}

type download struct {
	artifact starling.Digest
	ending   bool
	earlier  bool // see MissingEarlier
}

// MissingBaseline returns the missed release that must be downloaded, or nil.
func (s *State) MissingBaseline() *starling.Goal {
	switch b := s.baseline.goal; {
	case b == nil, !s.baseline.wanted, s.rec.Holds(b.Artifact), !s.missedRelease():
		return nil
	default:
		return b
	}
}

// Missing returns the goal whose artifact is to be downloaded now, or nil.
func (s *State) Missing() *starling.Goal { return cmp.Or(s.missingToRun(), s.MissingEarlier()) }

// missingToRun returns a release that is wanted now, or else a staged build.
func (s *State) missingToRun() *starling.Goal {
	if g := s.missingRelease(); g != nil || !s.mayStage {
		return g
	}
	return s.MissingStaged()
}

// missingRelease returns the goal or the baseline, which never delays the goal.
func (s *State) missingRelease() *starling.Goal {
	if g := s.rec.Goal; s.WantsRelease() && g.Stage.AtLeast(starling.StageFetch) && !s.rec.Holds(g.Artifact) {
		return g
	}
	return s.MissingBaseline()
}

func (s *State) steerDownload() {
	switch g := s.Missing(); {
	case g == nil, s.download != nil && s.download.artifact != g.Artifact:
		s.cancelDownload()
	case s.download == nil && !s.removing[g.Artifact]:
		s.download = &download{artifact: g.Artifact, earlier: s.missingToRun() == nil}
		if s.DownloadsEarlier() {
			s.recordEarlier(g.Artifact)
		} else if s.DownloadsStaged() {
			s.recordStaged(g.Artifact)
		}
		s.emit(Download{Goal: g, Recycle: s.retireOne()})
	case s.download != nil && s.missingToRun() != nil: // a rollback may ask for the release that is being fetched
		s.download.earlier = false
	}
}

func (s *State) cancelDownload() {
	if s.downloading() {
		s.download.ending = true
		s.emit(CancelDownload{})
	}
}

func (s *State) downloading() bool { return s.download != nil && !s.download.ending }

func (DownloadDeferred) apply(s *State) bool {
	s.download = nil
	return false
}

func (e Downloaded) apply(s *State) bool {
	artifact := s.download.artifact
	if s.download.ending = true; s.download.earlier {
		s.attempts.earlier = append(s.attempts.earlier, artifact)
	}
	if e.Problem == nil {
		s.rec.complete(artifact, s.now)
		s.recordChanged()
	} else {
		s.failDownload(artifact, e.Problem)
	}
	return true
}

// failDownload gives up the goal or the baseline whose artifact cannot be downloaded.
func (s *State) failDownload(artifact starling.Digest, problem *Problem) {
	if b := s.baseline.goal; b != nil && artifact == b.Artifact {
		s.baseline.failed = b.Generation
	}
	if hasArtifact(s.Staging(), artifact) {
		s.failStaging(problem.Text, time.Time{})
	}
	if artifact == s.Wanted() {
		s.failRelease(failureOf(s.rec.Goal, problem.failure()))
	}
}

func (DownloadEnded) apply(s *State) bool {
	s.download = nil
	return true
}

// imageCheck tracks the check that a goal's image can start, and the storing of its assets. It is repeated for each goal,
// because the settings or the machine may have changed since the release was fetched.
type imageCheck struct {
	pending *starling.Goal
	passed  starling.Generation
	noSpace *Problem // why the check is to be repeated
}

// needsImageCheck reports whether the goal's image has yet to be checked, or its assets to be stored.
func (s *State) needsImageCheck() bool {
	g := s.rec.Goal
	if g.Deploy.Container == nil && len(g.Deploy.Assets) == 0 || s.image.passed == g.Generation {
		return false
	}
	if !s.rec.Adoptable(g.On(&s.node)) || !g.Deploy.SameAssets(&s.rec.Running.Deploy) {
		return true
	}
	if len(g.Deploy.Assets) > 0 && g.Generation != s.rec.Running.Generation && !g.EffectiveKind().Urgent() {
		return true // an earlier agent may have stored none, or a failed deployment may have withdrawn some
	}
	hooks := s.rec.Running.Deploy.Hooks
	return !slices.Equal(hooks.Pre, g.Deploy.Hooks.Pre) || !slices.Equal(hooks.Post, g.Deploy.Hooks.Post)
}

// servingBeside returns the running release if it keeps its clients until g's is healthy, for CheckImage.Serving.
// It also returns nil where a failed start would be found late: if a hook or an approval comes before the start, or if
// the health check is a command, which fails only at its deadline when its program is missing.
func (s *State) servingBeside(g *starling.Goal) *starling.Goal {
	d, running := &g.On(&s.node).Deploy, s.rec.Running
	alike := func(a, b starling.Part) bool { return a.Name() == b.Name() && sameRunning(&a.Deploy, &b.Deploy) }
	if running == nil || !slices.EqualFunc(running.Deploy.Parts(), d.Parts(), alike) {
		return nil
	}
	if d.Strategy.Approval || d.Hooks.Region != nil || d.Hooks.Deployment != nil || d.Hooks.OnMachines() {
		return nil
	}
	for _, p := range d.Parts() {
		if plan := p.Deploy.SwitchPlan(); !plan.Overlap || plan.Method != starling.SwitchProxy || p.Deploy.Health == nil || len(p.Deploy.Health.Exec) > 0 {
			return nil
		}
	}
	return running
}

func (s *State) steerImageCheck() {
	switch g := s.rec.Goal; {
	case s.image.pending != nil:
		if s.image.pending.Generation != g.Generation {
			s.emit(CancelImageCheck{})
		}
	case !s.WantsRelease(), !s.rec.Holds(g.Artifact), !s.needsImageCheck():
		s.image.noSpace = nil
	case s.image.noSpace == nil, !s.timerSet:
		s.image.pending = g
		s.emit(CheckImage{g, s.servingBeside(g)})
	}
}

func (e ImageChecked) apply(s *State) bool {
	generation := s.image.pending.Generation
	s.image.pending, s.image.noSpace = nil, nil
	switch {
	case generation != s.rec.Goal.Generation, e.Interrupted:
	case e.Problem == nil:
		s.image.passed = generation
	case e.Problem.diskFull():
		s.logError("the release needs disk space; retrying", "generation", generation.String(), "error", e.Problem.Text)
		s.image.noSpace = e.Problem
		s.retryLater()
	default:
		s.logError("the release cannot be staged", "generation", generation.String(), "error", e.Problem.Text)
		s.failRelease(s.diagnose(s.rec.Goal, Switched{Problem: e.Problem}))
	}
	return true
}
