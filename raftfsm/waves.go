package raftfsm

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeWiden is the type of Widen.
const TypeWiden Type = "deployment.widen"

// Widen adds machines to the current wave of a deployment with ExactWaves. It is refused while the
// deployment is paused, and if the goal has changed since Revision. Result: Deployment.
type Widen struct {
	ID         string                     `json:"id"`
	Revision   uint64                     `json:"revision"`
	Cutoffs    map[string]starling.Cutoff `json:"cutoffs,omitempty"`     // by region
	RankLimits map[string]starling.Rank   `json:"rank_limits,omitempty"` // by starling.PoolKey
}

func (t *tx) widen(p *Widen) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := r.rec
	g, err := t.goalOf(d)
	switch {
	case err != nil:
		return Result{}, err
	case d.Paused:
		return Result{}, errPaused(d)
	case !d.ExactWaves || g.rec.Revision != p.Revision || !g.rec.Stage.AtLeast(starling.StageActivate):
		return Result{}, fmt.Errorf("%w: deployment %s has no wave to widen at revision %d", starling.ErrConflict, d.ID, p.Revision)
	}
	ahead := mergeMax(g.rec.Ahead, p.Cutoffs)
	if !cutoffsValid(&starling.Goal{Ahead: ahead}) {
		return Result{}, starling.Invalidf("cutoffs", "want at most %d regions, each at most %d", starling.MaxStrategyRegions, starling.CutoffAll)
	}
	t.changeGoal(g, func(g *starling.Goal) { g.Ahead, g.RankLimits = ahead, mergeMax(g.RankLimits, p.RankLimits) })
	return Result{Deployment: d}, nil
}

// mergeMax returns the greater value for each key. It changes neither map.
func mergeMax[V cmp.Ordered](a, b map[string]V) map[string]V {
	if len(b) == 0 {
		return a
	}
	out := maps.Clone(b)
	for key, v := range a {
		out[key] = max(out[key], v)
	}
	return out
}

// completeRegions keeps only the cutoffs that select a whole region. Widen sets the others.
func completeRegions(all starling.Cutoff, ahead map[string]starling.Cutoff) (starling.Cutoff, map[string]starling.Cutoff) {
	if all == starling.CutoffAll {
		return all, nil
	}
	maps.DeleteFunc(ahead, func(_ string, c starling.Cutoff) bool { return c < starling.CutoffAll })
	if len(ahead) == 0 {
		return 0, nil
	}
	return 0, ahead
}
