package agent

import (
	"cmp"
	"context"
	"sync"

	"github.com/starlingdeploy/starling/agent/driver/systemd"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// UnderSystemd reports whether Config.Systemd can be set on this host.
func UnderSystemd() bool { return systemd.ManagesHost() }

// scopeFunc returns what puts keepers and proxies into scopes; nil without systemd.
func (a *Agent) scopeFunc() proc.ScopeFunc {
	if !a.conf.Systemd {
		return nil
	}
	return func(s proc.Scope) bool {
		err := systemd.Bus{Address: a.conf.SystemBus}.StartScope(context.Background(), s)
		if err != nil {
			a.log.Warn("cannot create a systemd scope; the process runs without one", "app", s.App, "error", err)
		}
		return err == nil
	}
}

// BeforeStop is to be called before Run's context is cancelled, while reports still reach the servers.
// If the host is shutting down, it takes all apps out of the load balancers. Otherwise it does nothing.
func (a *Agent) BeforeStop(ctx context.Context) {
	if !a.conf.Systemd {
		return
	}
	stopping, err := systemd.Bus{Address: a.conf.SystemBus}.ShuttingDown(ctx)
	if err != nil {
		a.log.Warn("cannot tell whether the host is shutting down; apps keep running", "error", err)
	}
	if !stopping {
		return
	}
	a.log.Info("the host is shutting down: deregistering from the endpoint list")
	a.hostStopping.Store(true)
	select {
	case <-a.appRoutes.ready:
	default: // Run has not begun
		return
	}
	departed := make(chan struct{})
	a.run.post(hostStops{a: a, departed: departed})
	select {
	case <-departed: // bounded by hooks.timeout and deregister_delay
	case <-ctx.Done():
	case <-a.run.ctx.Done():
	}
}

// AfterStop is to be called after Run. If BeforeStop found the host shutting down, it stops all apps, each with its own
// signal and timeout. Their records do not change, so they start again after the boot.
func (a *Agent) AfterStop() error {
	if !a.hostStopping.Load() {
		return nil
	}
	a.log.Info("the host is shutting down: stopping apps")
	return stopApps(a.conf.DataDir, a.log)
}

// hostStops has all apps leave the load balancers at the same time.
type hostStops struct {
	light
	common
	a        *Agent
	departed chan struct{} // closed when they may be stopped
}

func (e hostStops) apply() {
	var departing sync.WaitGroup
	e.a.each(func(p *app) {
		goal, registration, listed := cmp.Or(p.reach.of.goal, p.state.Record().Running), p.now.registration, p.reach.now != nil
		if p.publish(); goal != nil {
			departing.Go(func() {
				registration.stop()
				p.ops.departForShutdown(e.a.run.ctx, goal, listed)
			})
		}
	})
	e.a.run.work(func() {
		departing.Wait()
		close(e.departed)
	})
}

// departForShutdown is like depart, but may run beside an operation.
func (o *appOps) departForShutdown(ctx context.Context, goal *starling.Goal, listed bool) {
	d := o.departureOf(ctx, activeRelease{goal: goal}, nil)
	if d.deregister != nil {
		_ = d.deregister(ctx) // it logs its failure, and the host stops anyway
	}
	if listed {
		d.delay = cmp.Or(d.delay, defaultDeregisterDelay(&goal.Deploy))
	}
	_ = retry.Sleep(ctx, d.delay) // cut short only if the agent has failed
}
