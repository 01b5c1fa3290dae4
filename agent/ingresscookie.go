package agent

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// cookieDelay is how long after the start of a rollout Traefik may begin to keep each visitor on one machine. It polls
// every 5 s and throttles changes by 2 s, and servers reuse an answer for 1 s.
const cookieDelay = 8 * time.Second

// causeAwaitingIngress is the cause of the remark during cookieDelay.
const causeAwaitingIngress starling.Cause = "awaiting_ingress"

// rolloutStart is when the machine learned that a goal's first wave has begun.
type rolloutStart struct {
	generation starling.Generation
	at         time.Time
}

func (o *appOps) noteRollout(g *starling.Goal) {
	if last := o.rollout.Load(); g != nil && g.Stage.AtLeast(starling.StageActivate) && (last == nil || last.generation != g.Generation) {
		o.rollout.Store(&rolloutStart{g.Generation, time.Now()})
	}
}

// awaitCookie delays a switch until the ingress keeps each visitor on one machine, if pages could break without that.
func (a *activation) awaitCookie(ctx context.Context) error {
	goal, was, began := a.goal, a.was.goal, a.rollout.Load()
	switch {
	case !goal.Deploy.HasHosts(), goal.Deploy.Sticky, goal.Lone, goal.Artifact == was.Artifact:
		return nil
	case goal.AtOnce, goal.EffectiveKind().Urgent(), began == nil, began.generation != goal.Generation:
		return nil
	case !a.mayHaveVisitors(was):
		return nil
	case a.assets.Has(goal.Artifact) && a.assets.Has(was.Artifact) && !goal.Deploy.Strategy.Approval: // see appstate.Record.Next
		return nil
	}
	wait := cookieDelay - time.Since(began.at)
	if wait > 0 {
		a.remark(causeAwaitingIngress, "waiting until the ingress keeps each visitor on one machine")
		defer a.remark(causeAwaitingIngress, "")
	}
	return retry.Sleep(ctx, wait)
}

// mayHaveVisitors is false only if the proxy counts the running release's requests, and there were none.
func (o *appOps) mayHaveVisitors(running *starling.Goal) bool {
	report := o.native.Requests().Report()
	counts := report.Of(running.Deployment)
	return report == nil || counts.Total.Requests+counts.Before.Requests > 0
}
