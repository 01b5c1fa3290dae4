package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A release serves only errors if this share of at least so many requests has failed.
const (
	onlyErrorsShare    = 0.95
	onlyErrorsRequests = 5
)

// turn is an app's turn under max_unavailable. Like app.now, it belongs to the operation in progress, or else to the loop.
type turn struct {
	*turns.Turn
	generation starling.Generation // for which a serving release was stopped; zero: none was
	finished   <-chan struct{}     // closed when the activation and its register hook have ended
	idleSince  time.Time           // since when no operation is in progress
}

// awaitTurn returns when this machine may stop the running release. It implements appOps.awaitTurn.
func (p *app) awaitTurn(ctx context.Context, goal *starling.Goal, was activeRelease) (done func(), err error) {
	if goal.Deploy.Strategy.MaxUnavailable == "" || was.goal == nil || p.a.conf.Turn == nil {
		return func() {}, nil
	}
	t := p.turn.Turn
	if t == nil {
		t = turns.New(p.name, p.a.conf.Turn, p.log)
		p.a.run.work(func() { t.Run(p.a.run.ctx) })
	}
	inUse, done := context.WithCancel(context.Background())
	p.turn = turn{Turn: t, finished: inUse.Done()}
	granted := p.holdTurn(ctx, t, goal, was)
	if ctx.Err() != nil {
		done()
		return nil, context.Cause(ctx)
	}
	if granted {
		p.turn.generation = goal.Generation
	}
	return done, nil
}

// holdTurn waits until t is granted, and reports whether it was. It takes the turn without a grant if waiting helps no client.
func (p *app) holdTurn(ctx context.Context, t *turns.Turn, goal *starling.Goal, was activeRelease) (granted bool) {
	defer p.postRemark(starling.CauseAwaitsTurn, "")
	announce := sync.OnceFunc(func() {
		p.postRemark(starling.CauseAwaitsTurn, "waiting for other machines to serve again (max_unavailable)")
	})
	requests := func() starling.ReleaseTraffic { return p.ops.native.Requests().Report().Of(was.goal.Deployment) }
	// Timeouts that begin during the wait may come from the load of the stopped machines, so they must not stop this one too.
	presumeHung := appstate.GoesBack(goal)
	for before := requests().Total; ctx.Err() == nil; presumeHung = false {
		now := requests()
		failing, down := onlyErrors(now.Recent) || onlyErrors(now.Total.Since(before)), p.ops.servesNothing(was, presumeHung)
		if goal.AtOnce || failing || down {
			p.log.Info("not waiting for max_unavailable", "at_once", goal.AtOnce, "only_errors", failing, "down", down)
			t.Take()
			break
		}
		select {
		case <-t.Held():
			return true
		case <-time.After(time.Second):
			announce()
		case <-ctx.Done():
		}
	}
	return false
}

func onlyErrors(c starling.TrafficCounts) bool {
	return c.Requests >= onlyErrorsRequests && float64(c.Errors+c.Unrecognized) >= onlyErrorsShare*float64(c.Requests)
}

// servesNothing reports whether all of a release's servers are known to be down, or all its processes if it has no server.
// A process whose check times out may only be busy, so it counts as down only with presumeHung.
func (o *appOps) servesNothing(was activeRelease, presumeHung bool) bool {
	if was.svc == nil { // a release of only files is served by something that its hooks may restart
		return o.driverOf(&was.goal.Deploy) != driver.Files{}
	}
	conditions := was.svc.Conditions()
	if _, reason := conditions.Status(); reason == "" || conditions.Cause() == starling.CauseRecovering {
		return false // it has not been checked since the agent started, or it passes its check
	}
	if conditions.Cause() == starling.CauseCheckTimeout && !presumeHung {
		return false
	}
	parts := was.goal.Deploy.Parts()
	hasServer := slices.ContainsFunc(parts, func(p starling.Part) bool { return p.Serves() })
	works := func(name string) bool {
		return conditions.PartCondition(name) == driver.Up || conditions.PartRecovers(name)
	}
	return !slices.ContainsFunc(parts, func(p starling.Part) bool { return p.Serves() == hasServer && works(p.Name()) })
}

// returnTurn ends the turn once the app is available, or the turn is overdue. The loop calls it after each event.
func (p *app) returnTurn() {
	if p.op != nil || p.turn.Turn == nil {
		return
	}
	if p.turn.idleSince.IsZero() {
		p.turn.idleSince = time.Now()
	}
	if p.now.goal != nil && p.state.Managed() && p.stillUnavailable() && !p.turnOverdue() {
		return
	}
	p.turn.End()
	p.turn = turn{}
}

// stillUnavailable reports whether the register hook is pending, or a release that served has no healthy successor.
func (p *app) stillUnavailable() bool {
	switch {
	case !broadcast.Closed(p.turn.finished):
		return true
	case p.turn.generation.IsZero():
		return false
	case p.now.svc == nil:
		return p.ops.servesNothing(p.now, true)
	}
	worst, _ := p.now.svc.Conditions().Status()
	return worst != driver.Up
}

// turnOverdue reports whether an unavailable machine must give its turn up. While the goal that made it unavailable is current,
// it keeps the turn, which halts that rollout. Under a later goal it keeps the turn only for as long as starting and
// registering may take, or one machine could block all rollouts.
func (p *app) turnOverdue() bool {
	if p.turn.generation == p.state.Record().Goal.Generation {
		return false
	}
	spec := &p.now.goal.Deploy
	limit := spec.StartLimit()
	if len(spec.Hooks.Register) > 0 {
		limit += spec.Hooks.Timeout.D()
	}
	return time.Since(p.turn.idleSince) >= limit
}

// takeTurn waits until this machine may stop processes of the app. An activation needs one turn.
func (a *activation) takeTurn(ctx context.Context) (err error) {
	if a.awaitTurn != nil && a.balancer.endTurn == nil {
		a.balancer.endTurn, err = a.awaitTurn(ctx, a.goal, a.was)
	}
	return err
}
