package appstate

import (
	"maps"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// placement says whether the app belongs on this machine.
type placement int

const (
	absent placement = iota
	targeted
	leaving // it belonged here. The servers wait for its removal, so that is reported until the next generation.
)

// Targeted reports whether the goal targets this machine, and the machine is not drained.
func (s *State) Targeted() bool { return s.placement == targeted }

// Wanted returns the artifact that the goal asks this machine to run; zero: none.
func (s *State) Wanted() starling.Digest {
	if !s.Targeted() {
		return starling.Digest{}
	}
	return s.rec.Goal.Artifact
}

func (s *State) place() {
	switch {
	case s.belongsHere():
		s.placement = targeted
	case s.Targeted(), s.rec.Running != nil:
		s.placement = leaving
	default:
		s.placement = absent
	}
	if s.Failed() && !s.Targeted() { // the release's failure must not prevent the stop
		s.rec.Failed, s.saving.dirty = nil, true
	}
}

func (s *State) placeIfChanged() {
	if s.belongsHere() != s.Targeted() {
		s.place()
	}
}

func (s *State) belongsHere() bool {
	if s.rec.Goal == nil || s.rec.Drained {
		return false
	}
	sel, err := starling.StoredSelector(s.rec.Goal.Deploy.Targets)
	if err != nil { // as after a downgrade
		return s.rec.Running != nil
	}
	return sel.Matches(&s.node)
}

// targets reports whether a goal, which may be nil, targets a machine.
func targets(g *starling.Goal, node *starling.Node) bool {
	if g == nil {
		return false
	}
	sel, err := starling.StoredSelector(g.Deploy.Targets)
	return err == nil && sel.Matches(node)
}

// asksToRun reports whether a goal, which may be nil, asks this machine to run a release.
func (s *State) asksToRun(g *starling.Goal) bool { return targets(g, &s.node) && !g.Artifact.IsZero() }

// sameProcesses reports whether two goals have processes of the same names. New tags may change them within a generation.
func sameProcesses(a, b *starling.Goal) bool {
	return maps.EqualFunc(a.Deploy.Processes, b.Deploy.Processes, func(_, _ starling.Process) bool { return true })
}

func (e Retagged) apply(s *State) bool {
	s.node.Tags = e.Tags
	s.baseline.wanted = s.asksToRun(s.baseline.goal)
	if s.revert != nil && s.revert.Stop == s.asksToRun(s.revert.Goal) { // it was decided for the old tags
		s.revert = nil
	}
	s.placeIfChanged()
	return true
}

func (e Standing) apply(s *State) bool {
	if e.Drained == s.rec.Drained || s.cordonedBy(e) {
		return false
	}
	s.logInfo("draining", "drained", e.Drained)
	s.rec.Drained, s.runs.drainedAt = e.Drained, time.Time{}
	s.rec.endInheritedDrain()
	if e.Drained {
		s.rec.Stood, s.rec.Failed = &Stood{s.rec.Running, s.rec.Failed}, nil // an earlier failure must not prevent the stop
	} else if s.rec.Stood != nil {
		s.rec.Failed = s.rec.Stood.Failed
	}
	s.place()
	s.recordChanged()
	return true
}

// cordonedBy reports whether the app stays as it is on a machine of this standing.
func (s *State) cordonedBy(e Standing) bool {
	if e.Cordoned {
		return true
	}
	return e.Drained && !e.Evicted && s.rec.survivesDrain()
}

// overridesCordon reports whether a goal stops or deletes the app, which cordoned machines do too.
func overridesCordon(g *starling.Goal) bool {
	return g.Artifact.IsZero() || g.Stopped() && g.Stage.AtLeast(starling.StageActivate)
}
