package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// complete reports whether a goal's roll-out has reached all machines, apart from those of held regions.
func complete(g *starling.Goal) bool {
	return g.Stage.AtLeast(starling.StageActivate) && g.Cutoff == starling.CutoffAll
}

// settled reports whether a goal tells all machines to run the app's newest release, or nothing if there is none.
func (r reader) settled(g *starling.Goal) bool {
	if rel := r.release(g.App); rel != nil {
		return complete(g) && (g.Deployment == rel.Deployment || g.Anew != "")
	}
	return complete(g) && g.Artifact.IsZero()
}

// FeedGoals returns the goals as this region's machines get them.
func (v View) FeedGoals() []*starling.Goal {
	goals := v.forMachines(v.Goals()...)
	for i, g := range goals {
		if b := v.baseline(g); b != nil {
			with := *g
			with.Baseline, goals[i] = v.forMachines(b)[0], &with
		}
	}
	return goals
}

func (v View) forMachines(goals ...*starling.Goal) []*starling.Goal {
	return starling.GoalsIn(v.WithRecordedDefaults(goals), v.region)
}

// baseline returns what machines run until g selects them, in the form of a revert. It is nil if they keep what they have.
func (v View) baseline(g *starling.Goal) *starling.Goal {
	if !g.FollowsRelease || g.Deploy.Upgrade || complete(g) && !g.Holds(v.region) {
		return nil
	}
	b := v.emptyGoal(g.App, g.Generation.Prev())
	b.Home, b.Lineage = g.Home, g.Lineage
	switch rel := v.release(g.App); {
	case rel == nil && g.Previous.IsZero():
	case rel == nil, rel.Artifact != g.Previous, rel.Deployment == g.Deployment, slices.Contains(heldFor(rel), v.region):
		return nil
	default:
		b.Deployment, b.SHA, b.Origin, b.Deploy = rel.Deployment, rel.SHA, rel.Origin, rel.Deploy.ForMachines().WithAvailabilityOf(&g.Deploy)
		b.Artifact, b.Previous = rel.Artifact, rel.Artifact
	}
	return b
}

// BaselineReleases returns the releases on which FeedGoals depends, given the result of Goals.
func (v View) BaselineReleases(goals []*starling.Goal) (out []*starling.Release) {
	for _, g := range goals {
		if v.baseline(g) != nil {
			out = append(out, v.release(g.App))
		}
	}
	return out
}
