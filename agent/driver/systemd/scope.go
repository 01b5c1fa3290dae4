package systemd

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/starlingdeploy/starling/agent/proc"
)

const (
	// scopeStopMargin is added to an app's stop_timeout, so that its keeper acts before systemd does.
	scopeStopMargin = 15 * time.Second
	stateTimeout    = 3 * time.Second
)

// ManagesHost reports whether systemd is process 1 and this process may create units without asking.
func ManagesHost() bool {
	name, err := os.ReadFile(proc.File(1, "comm"))
	if err != nil || os.Geteuid() != 0 || strings.TrimSpace(string(name)) != "systemd" {
		return false
	}
	_, err = os.Stat("/run/systemd/system") // see sd_booted(3)
	return err == nil
}

// StartScope moves a process into a new transient scope, and returns when it is there.
func (s Bus) StartScope(ctx context.Context, scope proc.Scope) error {
	ctx, cancel := context.WithTimeout(ctx, unitLookWithin)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Subscribe(); err != nil {
		return fmt.Errorf("subscribe to systemd: %w", err)
	}
	agent, err := c.GetUnitNameByPID(ctx, uint32(os.Getpid()))
	if err != nil {
		return fmt.Errorf("find the agent's unit: %w", err)
	}
	name, result := "starling-"+scope.App+"-"+scope.ID+".scope", make(chan string, 1)
	if _, err := c.StartTransientUnitContext(ctx, name, "fail", scopeProperties(scope, agent), result); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	select {
	case r := <-result:
		if r != "done" {
			return fmt.Errorf("start %s: %s", name, r)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("start %s: %w", name, ctx.Err())
	}
}

func scopeProperties(scope proc.Scope, agentUnit string) []dbus.Property {
	all := []dbus.Property{dbus.PropDescription("Starling app " + scope.App), dbus.PropPids(uint32(scope.Pid))}
	set := func(name string, value any) {
		all = append(all, dbus.Property{Name: name, Value: godbus.MakeVariant(value)})
	}
	set("CollectMode", "inactive-or-failed")
	// The keeper makes a cgroup below its own. Delegation also keeps systemd from stopping the scope after an OOM kill.
	set("DelegateControllers", []string{})
	// Units stop in the reverse order: at shutdown first the agent, which stops the apps, and last what both need.
	// Ordering against units that are not being started delays nothing.
	set("Before", []string{agentUnit})
	set("After", []string{"dbus.service", "network.target", "remote-fs.target"})
	if scope.Grace > 0 {
		set("TimeoutStopUSec", uint64((scope.Grace + scopeStopMargin).Microseconds()))
	}
	if mb := scope.Limits.MemoryMB; mb > 0 {
		set("MemoryMax", uint64(mb)<<20)
		set("MemorySwapMax", uint64(0))
	}
	if cores := scope.Limits.CPU; cores > 0 {
		set("CPUQuotaPerSecUSec", uint64(cores*1e6))
	}
	return all
}

// ShuttingDown reports whether the host is being powered off or rebooted.
func (s Bus) ShuttingDown(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return false, err
	}
	defer c.Close()
	state, err := c.SystemStateContext(ctx)
	if err != nil {
		return false, fmt.Errorf("query systemd's state: %w", err)
	}
	return state.Value.Value() == "stopping", nil
}
