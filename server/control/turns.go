package control

import (
	"math"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Turns answers the requests of machines that stop an app under max_unavailable. Unknown apps and machines get no turn.
func (r *LeaderState) Turns(v raftfsm.View, requests []rpc.TurnRequest, now time.Time) []rpc.TurnAnswer {
	since := r.Since
	if r.Conf.NoMachines {
		since = time.Time{}
	}
	for _, s := range r.Stalls.All() {
		if s.Took >= turns.Handover/3 { // a successor may have granted turns, and this leader may not know of it yet
			since = s.Until
		}
	}
	answers, limits := make([]rpc.TurnAnswer, len(requests)), map[string]int{}
	for i, req := range requests {
		g, hasGoal := v.Goal(req.App)
		if _, known := v.Machine(req.Machine); !known || !hasGoal {
			answers[i].RetryMS = turns.Handover.Milliseconds()
			continue
		}
		limit, ok := limits[req.App]
		if !ok {
			if limit, ok = g.Deploy.Strategy.UnavailableLimit(r.fewestMachines(g, now)); !ok {
				limit = math.MaxInt32 // the newest goal has lifted the cap
			}
			limits[req.App] = limit
		}
		answers[i] = r.turns.Answer(req, limit, since, now)
	}
	return answers
}

// fewestMachines counts an app's machines in this region, or those of the serving process that has the fewest. All of them
// share the app's turns, so a larger count could stop that process everywhere.
func (r *LeaderState) fewestMachines(g *starling.Goal, now time.Time) int {
	fewest := r.Cells.Count(g.In(r.Conf.Region), now).Counts.Target
	if !g.Deploy.HasProcessTargets() {
		return fewest
	}
	for _, p := range g.Deploy.Parts() {
		if sel, err := starling.StoredSelector(g.Deploy.ProcessPlacement(p.Process)); err == nil && p.Copy == 1 && p.Serves() {
			if n := len(r.Cells.Chosen(sel)); n > 0 {
				fewest = min(fewest, n)
			}
		}
	}
	return fewest
}
