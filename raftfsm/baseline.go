package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// reachedAll reports whether a goal's roll-out has reached all machines, apart from those of held regions.
func reachedAll(g *starling.Goal) bool {
	return g.Stage.AtLeast(starling.StageActivate) && g.Cutoff == starling.CutoffAll
}

// settled reports whether a goal tells all machines to run the app's newest release, or nothing if there is none.
func (r reader) settled(g *starling.Goal) bool {
	if rel := r.release(g.App); rel != nil {
		return reachedAll(g) && (g.Deployment == rel.Deployment || g.Anew != "")
	}
	return reachedAll(g) && g.Artifact.IsZero()
}

// FeedGoals returns the goals as this region's machines get them.
func (v View) FeedGoals() []*starling.Goal { return new(FeedGoalCache).Next(v, v.MachineGoals()) }

// FeedGoalCache computes FeedGoals for successive views. Most unchanged goals keep their pointers.
type FeedGoalCache struct{ stored, converted []*starling.Goal }

// Next returns v.FeedGoals(), given the result of v.MachineGoals(). Neither list may be modified.
func (c *FeedGoalCache) Next(v View, goals []*starling.Goal) []*starling.Goal {
	out, at := make([]*starling.Goal, len(goals)), 0
	for i, g := range goals {
		for at < len(c.stored) && c.stored[at] != g && c.stored[at].App <= g.App {
			at++
		}
		if at < len(c.stored) && c.stored[at] == g {
			out[i] = c.converted[at]
			at++
		}
		if out[i] == nil || v.mayHaveBaseline(g) || out[i].Deploy.RecordedDefaults != v.recordedDefaultsOf(g) {
			out[i] = v.feedGoal(g)
		}
	}
	c.stored, c.converted = goals, out
	return out
}

func (v View) feedGoal(g *starling.Goal) *starling.Goal {
	g = v.forMachines(g)[0]
	if b := v.baseline(g); b != nil {
		g = new(*g)
		g.Baseline = v.forMachines(b)[0]
	}
	return g
}

func (v View) mayHaveBaseline(g *starling.Goal) bool {
	return g.FollowsRelease && !g.Deploy.Upgrade && (!reachedAll(g) || g.Holds(v.region))
}

func (v View) forMachines(goals ...*starling.Goal) []*starling.Goal {
	return starling.GoalsIn(v.WithRecordedDefaults(goals), v.region)
}

// baseline returns what machines run until g selects them, in the form of a revert. It is nil if they keep what they have.
func (v View) baseline(g *starling.Goal) *starling.Goal {
	if !v.mayHaveBaseline(g) {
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
