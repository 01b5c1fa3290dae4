package appstate

import (
	"maps"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Concerns reports whether a machine that has no State for the app needs one.
func (e Offered) Concerns(node *starling.Node) bool {
	switch {
	case Deletion(e.Goal, nil, e.DataSince) != nil:
		return true
	case e.ignored(nil), e.Standing.Drained, e.Standing.Cordoned:
		return false
	}
	return targets(e.Goal, node) || targets(e.Goal.Baseline, node)
}

// ignored reports whether the goal is a deletion that the machine has completed before. last may be nil.
func (e Offered) ignored(last *starling.Goal) bool {
	if last != nil {
		return Obsolete(e.Goal, last)
	}
	keptData := e.Goal.Wipe && !e.DataSince.IsZero()
	return keptData && Deletion(e.Goal, nil, e.DataSince) == nil
}

func (e Offered) apply(s *State) bool {
	if e.ignored(s.rec.Goal) {
		return false
	}
	s.successor = nil
	switch deletion := Deletion(e.Goal, s.rec.Goal, e.DataSince); {
	case deletion != nil:
		s.learn(deletion)
		if !e.Goal.Deleted && s.mayTarget(e.Goal) {
			s.successor = e.Goal
		}
	case s.cordonedBy(e.Standing) && !overridesCordon(e.Goal):
		s.baseline.goal = nil
		return false
	default:
		s.learn(e.Goal)
	}
	return true
}

// learn accepts a goal if it is newer, and takes its baseline.
func (s *State) learn(g *starling.Goal) {
	if !s.resumeFor(g) {
		return
	}
	s.offered = g
	if g.Supersedes(s.rec.Goal) && s.valid(g) {
		s.accept(g)
	}
	if s.rec.Goal != nil && g.Generation == s.rec.Goal.Generation {
		s.baseline = baseline{failed: s.baseline.failed, wanted: s.asksToRun(g.Baseline)}
		if g.Baseline != nil {
			s.baseline.goal = WithDefaults(g.Baseline)
		}
	}
	s.offered = nil
}

// valid reports whether a newer goal can be used, and logs why not.
func (s *State) valid(g *starling.Goal) bool {
	old := s.rec.Goal
	revises := old != nil && g.Generation == old.Generation
	if revises && g.Artifact != old.Artifact && !g.Deleted {
		s.logError("ignoring a goal whose artifact changed within a generation",
			"generation", g.Generation.String(), "artifact", g.Artifact.Short(), "before", old.Artifact.Short())
		return false
	}
	if _, err := starling.StoredSelector(g.Deploy.Targets); err != nil {
		s.logError("cannot read a goal's targets; the current release keeps running: upgrade this machine", "generation", g.Generation.String(), "error", err)
		return false
	}
	return true
}

func (s *State) accept(g *starling.Goal) {
	if old := s.rec.Goal; old == nil || g.Generation != old.Generation {
		s.beginGeneration(WithDefaults(g))
	} else {
		s.rec.Goal = WithDefaults(g)
		s.placeIfChanged()
	}
	s.recordChanged()
}

func (s *State) beginGeneration(g *starling.Goal) {
	s.logInfo("new goal", "generation", g.Generation.String(), "artifact", g.Artifact.Short(), "deployment", g.Deployment)
	s.followEarlier(g)
	if !g.Artifact.IsZero() {
		s.rec.use(g.Artifact, s.now)
	}
	if s.rec.Goal == nil {
		s.rec.OutputMarks = []OutputMark{{Generation: g.Generation}}
	} else if s.rec.Goal.IsRevert() {
		s.revert = s.asUnfinishedRevert()
	}
	s.forgetRejected()
	s.rec.Goal, s.noSpace, s.attempts = g, nil, attempts{}
	s.place()
	s.rec.endInheritedDrain()
	s.emit(Measure{})
}

// asUnfinishedRevert returns the target that finishes the goal after its replacement, or nil if it may not be applied.
func (s *State) asUnfinishedRevert() *Target {
	switch g := s.rec.Goal; {
	case s.Failed(), s.needsVerification(), s.rec.Drained, g.Holds(s.node.Region):
		return nil
	default:
		return &Target{Goal: g, Stop: s.Wanted().IsZero(), Reason: UnfinishedRevert}
	}
}

// WithDefaults returns a copy of g without zero time-outs: a server fills them in,
// but a machine must not spin if one does not.
func WithDefaults(g *starling.Goal) *starling.Goal {
	c := g.Understood()
	c.Deploy.Health = copyOf(c.Deploy.Health)
	c.Deploy.Processes = maps.Clone(c.Deploy.Processes)
	for name, p := range c.Deploy.Processes {
		p.Health = copyOf(p.Health)
		c.Deploy.Processes[name] = p
	}
	a := starling.App{Deploy: c.Deploy}
	a.SetDefaults()
	c.Deploy = a.Deploy
	return &c
}

func copyOf[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}
