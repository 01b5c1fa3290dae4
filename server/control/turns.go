package control

import (
	"math"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const maxPollGap = 2 * time.Minute // after failed polls, Traefik waits up to 90 s

// Turns answers the requests of machines that stop an app under max_unavailable. Unknown apps and machines get no turn.
func (r *LeaderState) Turns(v raftfsm.View, requests []rpc.TurnRequest, now time.Time) []rpc.TurnAnswer {
	since := r.Since
	for _, s := range r.Stalls.all() {
		if s.took >= turns.Handover/3 { // a successor may have granted turns, and this leader may not know of it yet
			since = s.until
		}
	}
	poll := r.IngressPoll.Load()
	polled := poll != nil && now.Sub(*poll) < maxPollGap
	answers, targets := make([]rpc.TurnAnswer, len(requests)), map[string]int{}
	for i, req := range requests {
		g, hasGoal := v.Goal(req.App)
		if _, known := v.Machine(req.Machine); !known || !hasGoal {
			answers[i].RetryMS = turns.Handover.Milliseconds()
			continue
		}
		if _, counted := targets[req.App]; !counted {
			targets[req.App] = r.Cells.Count(g.In(r.Conf.Region), now).Counts.Target
		}
		limit, ok := g.Deploy.Strategy.UnavailableLimit(targets[req.App])
		if !ok {
			limit = math.MaxInt32 // the newest goal has lifted the cap
		}
		answers[i] = r.turns.Answer(req, limit, since, now)
		app, ok := v.App(req.App)
		if routed := polled && ok && len(app.HostsAt) > 0; routed && answers[i].Granted && awaitsIngress(&g.Deploy, targets[req.App], limit) {
			answers[i].ServeMS = starling.IngressDelay.Milliseconds()
		}
	}
	return answers
}

// awaitsIngress reports whether other machines serve during a turn, and the delays take at most a quarter of each deadline.
func awaitsIngress(d *starling.DeploySpec, targets, limit int) bool {
	if targets <= limit {
		return false
	}
	fits := func(turns int, deadline starling.Duration) bool {
		return deadline == 0 || 4*time.Duration(turns)*starling.IngressDelay <= deadline.D()
	}
	return fits(1, d.Strategy.ProgressDeadline) && fits((targets+limit-1)/limit, d.Deadline)
}
