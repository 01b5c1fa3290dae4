package control

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Readiness tells what this region's machines hold of an app, as far as they have reported.
func (r *LeaderState) Readiness(v raftfsm.View, q *rpc.ReadinessRequest, now time.Time) (rpc.Readiness, error) {
	out := rpc.Readiness{Region: r.Conf.Region, Held: map[string]int{}}
	sel, err := starling.StoredSelector(q.Targets)
	if err != nil {
		return out, err
	}
	if now.Before(r.Conf.Settled) || !r.Cells.Known(now) {
		return out, r.ErrUninformed()
	}
	for _, a := range q.Artifacts {
		if v.Placed(a) {
			out.Placed = append(out.Placed, a)
		}
	}
	g, ok := v.Goal(q.App)
	if ok {
		fleet := r.Cells.Count(g, now)
		out.Users = fleet.Users
		working, _ := blame.SelfReported.Apply(fleet.Counts, r.Conf.Region, fleet.Faults)
		out.Health = rpc.GoalHealth{Generation: g.Generation, Targets: fleet.Counts.Target, Healthy: fleet.Counts.Healthy, Unwell: working.Failed}
		if fleet.Ailing != nil {
			out.Health.Unwell += fleet.Ailing.Machines
		}
		for _, a := range q.Artifacts {
			if a == g.Artifact {
				out.Held[a.String()] = fleet.Counts.Staged
			} else if n := fleet.Held[a.String()]; n > 0 {
				out.Held[a.String()] = n
			}
		}
	}
	if staging := v.KeptBuilds(q.App).StagingGoal(); staging != nil && slices.Contains(q.Artifacts, staging.Artifact) {
		name := staging.Artifact.String()
		out.Held[name] = max(out.Held[name], r.Cells.Count(staging, now).Counts.Staged)
	}
	r.survey(&out, sel, g, now)
	out.Taken = r.portsTaken(v, q, sel, now)
	for d, n := range out.Held {
		out.Held[d] = min(n, out.Machines) // of machines that may be others
	}
	return out, nil
}

// survey counts the machines that a selector chooses, and those of g, the goal in force, that it
// does not; g is nil if there is none.
func (r *LeaderState) survey(out *rpc.Readiness, sel starling.Selector, g *starling.Goal, now time.Time) {
	var present starling.AnyOf
	if g != nil && !g.Artifact.IsZero() {
		if now, err := starling.StoredSelector(g.Deploy.Placement()); err == nil {
			present = starling.AnyOf{now}
		}
	}
	out.Census = starling.Census{}
	look := func(n *starling.Node) {
		sel.Count(out.Census, n)
		chosen, runs := sel.Matches(n), n.Alive && present.Matches(n)
		switch {
		case chosen && n.Alive:
			out.Machines++
		case chosen:
			out.Absent++
		case runs:
			out.Leaving++
		}
		if runs {
			out.Running++
		}
	}
	r.Cells.EachMachine(now, look)
	sel.Bound(out.Census)
}
