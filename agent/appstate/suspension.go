package appstate

import (
	"cmp"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// suspension is the internal error for which the app is not managed.
type suspension struct {
	goal      *starling.Goal // reported as failed; another generation ends the suspension
	reason    string
	permanent bool // until the agent restarts
}

func (e Panicked) apply(s *State) bool {
	g := cmp.Or(s.offered, s.rec.Goal)
	if s.offered = nil; g == nil || s.suspension != nil {
		return false
	}
	s.suspension = &suspension{goal: g, reason: e.Reason}
	s.cancelDownload()
	return true
}

func (e LoadFailed) apply(s *State) bool {
	s.suspension = &suspension{reason: e.Reason, permanent: true}
	return false
}

// resumeFor ends a suspension if an offered goal may be tried, and reports whether there is none now.
func (s *State) resumeFor(g *starling.Goal) bool {
	switch {
	case s.suspension == nil:
	case s.suspension.permanent:
		s.suspension.goal = g
	case s.suspension.goal.Generation != g.Generation:
		s.suspension = nil
	}
	return s.suspension == nil
}

// mayTarget reports whether a goal targets this machine, or has targets that cannot be evaluated.
func (s *State) mayTarget(g *starling.Goal) (may bool) {
	defer func() { may = recover() != nil || may }() // the targets may have caused the panic that is being reported
	sel, err := starling.StoredSelector(g.Deploy.Targets)
	return err != nil || sel.Matches(&s.node)
}
