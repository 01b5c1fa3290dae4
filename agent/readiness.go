package agent

import (
	"context"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Readiness says whether a machine runs what it should.
type Readiness struct {
	Waiting []string `json:"waiting"` // reasons why the machine is not ready; empty if it is
	Healthy []string `json:"healthy"` // names of the healthy apps
}

// Readiness returns the machine's current readiness. It waits for the agent's loop.
func (a *Agent) Readiness(ctx context.Context) Readiness {
	select {
	case <-a.appRoutes.ready:
		reply := make(chan Readiness, 1)
		a.run.post(readinessAsked{a: a, reply: reply})
		select {
		case r := <-reply:
			return r
		case <-ctx.Done():
		case <-a.run.ctx.Done():
		}
	default:
	}
	return Readiness{Waiting: []string{"the agent is starting or stopping"}}
}

type readinessAsked struct {
	light
	common
	a     *Agent
	reply chan Readiness // buffered
}

func (e readinessAsked) apply() {
	r := Readiness{Waiting: []string{}, Healthy: []string{}}
	switch {
	case e.a.hostStopping.Load():
		r.Waiting = append(r.Waiting, "the host is shutting down")
	case e.a.learned == nil:
		r.Waiting = append(r.Waiting, "the machine does not know yet which apps to run")
	case e.a.learned.standing.Drained:
		r.Waiting = append(r.Waiting, "the machine is drained")
	}
	for _, name := range slices.Sorted(maps.Keys(e.a.apps)) {
		p := e.a.apps[name]
		if p.state.Wanted().IsZero() || p.state.Record().Goal.Deploy.Upgrade {
			continue
		}
		p.observe()
		if why := p.state.NotReady(); why != "" {
			r.Waiting = append(r.Waiting, name+": "+starling.Clip(p.ops.vault.Mask(why), starling.MaxReasonBytes))
		} else {
			r.Healthy = append(r.Healthy, name)
		}
	}
	e.reply <- r
}
