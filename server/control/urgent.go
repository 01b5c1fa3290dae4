package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// compareUrgency orders an app's deployments: orders and rollbacks, then hotfixes, then the others, and each class by priority.
func compareUrgency(a, b *starling.Deployment) int {
	class := func(d *starling.Deployment) int {
		switch {
		case d.Order != "" || d.RollbackOf != "":
			return 2
		case d.IgnoreFreeze != nil:
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(a.Priority, b.Priority))
}

// passes lets the most urgent deployment of each app pass the held ones, and returns passed ones to the queue. active is oldest first.
func passes(v raftfsm.View, o *Observations, active []*starling.Deployment) (out []Decision) {
	var urgent []*starling.Deployment // one for each app
	place := map[string]int{}
	for _, d := range active {
		switch i, known := place[d.App]; {
		case v.MayEndPass(d):
			out = append(out, Decision{raftfsm.TypePassEnd, raftfsm.PassEnd{ID: d.ID}})
		case !mayPass(v, d):
		case !known:
			place[d.App], urgent = len(urgent), append(urgent, d)
		case compareUrgency(d, urgent[i]) > 0:
			urgent[i] = d
		}
	}
	for _, d := range urgent {
		if p, ok := nextPass(v, o, d); ok {
			out = append(out, Decision{raftfsm.TypePass, p})
		}
	}
	return out
}

func mayPass(v raftfsm.View, d *starling.Deployment) bool {
	ordinary := compareUrgency(d, &starling.Deployment{}) <= 0
	return !ordinary && d.PassedBy == "" && !d.Paused && !d.IsBuild() && orderApplies(v, d)
}

// orderApplies is false for an order that would fail without the deployments before it.
func orderApplies(v raftfsm.View, d *starling.Deployment) bool {
	rel, runs := Running(v, d.App)
	switch d.Order {
	case starling.OrderCatchUp:
		return false
	case starling.OrderStart:
		return !runs
	case starling.OrderStop:
		return runs || rel == nil
	case starling.OrderRestart:
		g, ok := v.Goal(d.App)
		return runs && ok && (g.FollowsRelease || g.Artifact == rel.Artifact)
	}
	return true
}

// nextPass finds a held deployment that is in the way of an urgent one, or that would undo it later.
func nextPass(v raftfsm.View, o *Observations, urgent *starling.Deployment) (raftfsm.Pass, bool) {
	queue := v.ActiveOf(urgent.App)
	own := slices.Index(queue, urgent)
	for i, d := range queue {
		if i > own && !d.CreatedAt.Before(urgent.CreatedAt) {
			continue
		}
		if hold := (&Deciding{View: v, Obs: o, Dep: d}).hold(); yields(d, hold, urgent) {
			return raftfsm.Pass{ID: d.ID, Phase: d.Phase, Hold: hold.Text, By: urgent.ID}, true
		}
	}
	return raftfsm.Pass{}, false
}

// yields reports whether the held deployment d lets another one pass. Passing cancels a rollout. A rollout therefore yields
// only to a deployment that the same freeze does not hold, and never while it is paused: whoever paused it decides about it.
func yields(d *starling.Deployment, hold wait, to *starling.Deployment) bool {
	if !raftfsm.Passable(d) || hold.Kind == "" || compareUrgency(to, d) <= 0 {
		return false
	}
	return d.Phase != starling.PhaseRollingOut || !d.Paused && ignoresFreezes(to)
}

// hold returns the wait that keeps the deployment from rolling out even once its artifact is ready, or the zero value.
func (c *Deciding) hold() wait {
	for _, check := range []condition{(*Deciding).notPaused, (*Deciding).notFrozen, (*Deciding).approved} {
		if waits := check(c).waits; len(waits) > 0 {
			return waits[0]
		}
	}
	return wait{}
}

// HoldsAny reports whether one of the unfinished deployments is held, or has been passed.
func (r *LeaderState) HoldsAny(v raftfsm.View, ds []*starling.Deployment, now time.Time) bool {
	deciding := r.forQueries(v, now)
	return slices.ContainsFunc(ds, func(d *starling.Deployment) bool { return d.PassedBy != "" || deciding(d).hold().Kind != "" })
}

func (c *Deciding) notPassed() outcome {
	by, ok := c.View.Deployment(c.Dep.PassedBy)
	if !ok || by.Phase.Terminal() {
		return pass()
	}
	return waitFor(wait{Kind: starling.WaitDeployment, Subject: by.ID, Text: "urgent deployment " + by.ID + " of the same app goes first", Blocked: true,
		explain: func(*AnswerInput) []string {
			if by.Order == starling.OrderRestart || by.Order == starling.OrderStart || by.CreatedAt.Before(c.Dep.CreatedAt) {
				return sentence("Urgent deployment %s has passed it. It continues afterwards.", by.ID)
			}
			return sentence("Urgent deployment %s has passed it. If that succeeds, this one is cancelled, since it would undo it; otherwise it continues.", by.ID)
		},
	})
}

// passWithin is how long a pass may take. One that takes longer is refused, because a server of the previous release remains.
const passWithin = 5 * time.Second

// behindHeld extends the wait for an earlier deployment of the app, if that one is held.
func (c *Deciding) behindHeld(ahead *starling.Deployment) []wait {
	hold := (&Deciding{View: c.View, Obs: c.Obs, Dep: ahead}).hold()
	if hold.Kind == "" || hold.Kind == starling.WaitApproval && ahead.Phase != starling.PhaseAwaitingApproval {
		return nil
	}
	passes := mayPass(c.View, c.Dep) && yields(ahead, hold, c.Dep)
	if passes && (c.Dep.ID == "" || c.Obs.since(c.Dep.PhaseAt) < passWithin) {
		return []wait{{Kind: starling.WaitDeployment, Subject: ahead.ID, Text: "deployment " + ahead.ID + " is held, so this one passes it"}}
	}
	remedy := "run `starling cancel " + ahead.ID + "`"
	hotfix := &starling.Deployment{IgnoreFreeze: &starling.Override{}, Priority: starling.MaxPriority}
	switch {
	case passes || c.Dep.Order != "" || !yields(ahead, hold, hotfix):
	case ahead.IgnoreFreeze != nil:
		remedy = "deploy with `--ignore-freeze` and a higher `--priority`, or " + remedy
	case hold.Kind == starling.WaitFreeze:
		remedy = "deploy with `--ignore-freeze`, or " + remedy
	default:
		remedy = "deploy with a higher `--priority`, or " + remedy
	}
	return []wait{{Kind: starling.WaitDeployment, Subject: ahead.ID, Text: "deployment " + ahead.ID + " is held: " + hold.Text, Blocked: true,
		explain: func(*AnswerInput) []string {
			return sentence("That one is held: %s. To go first, %s.", hold.Text, remedy)
		},
	}}
}
