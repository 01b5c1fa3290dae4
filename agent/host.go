package agent

import (
	"context"
	"slices"

	"github.com/starlingdeploy/starling/agent/driver/systemd"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/retry"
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
// If the host is shutting down, it takes the machine off the list of endpoints. Otherwise it does nothing.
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
	if slices.ContainsFunc(a.reports.latest(), func(m starling.MachineReport) bool { return m.Serves != nil }) {
		a.run.post(hostStops{a: a})
		_ = retry.Sleep(ctx, deregisterDelay) // cut short only if the agent has failed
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

// hostStops has all apps report that they cannot be reached.
type hostStops struct {
	light
	common
	a *Agent
}

func (e hostStops) apply() { e.a.each((*app).publish) }
