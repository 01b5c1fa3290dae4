package agent

import (
	"context"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/starlingdeploy/starling/agent/driver/systemd"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// fakeHost is the part of systemd that scopes and shutdown need, on a real bus. It moves no process.
type fakeHost struct {
	conn *godbus.Conn

	mu     sync.Mutex
	state  string
	refuse bool
	scopes map[string]map[string]any // properties by unit
}

func newFakeHost(t *testing.T) (*fakeHost, func(*Config)) {
	t.Helper()
	address := startBus(t)
	conn, err := systemd.DialBus(context.Background(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	h := &fakeHost{conn: conn, state: "running", scopes: map[string]map[string]any{}}
	for iface, methods := range map[string]map[string]any{
		managerIface: {
			"Subscribe":          func() *godbus.Error { return nil },
			"StartTransientUnit": h.startScope,
			"GetUnitByPID": func(uint32) (godbus.ObjectPath, *godbus.Error) {
				return godbus.ObjectPath(managerPath + "/unit/" + dbus.PathBusEscape("starling-machine.service")), nil
			},
		},
		"org.freedesktop.DBus.Properties": {"Get": func(_, _ string) (godbus.Variant, *godbus.Error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			return godbus.MakeVariant(h.state), nil
		}},
	} {
		if err := conn.ExportMethodTable(methods, managerPath, iface); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := conn.RequestName("org.freedesktop.systemd1", godbus.NameFlagDoNotQueue); err != nil {
		t.Fatal(err)
	}
	return h, func(c *Config) { c.Systemd, c.SystemBus = true, address }
}

func (h *fakeHost) startScope(name, _ string, properties []dbus.Property, _ []dbus.PropertyCollection) (godbus.ObjectPath, *godbus.Error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refuse {
		return "", godbus.NewError("org.freedesktop.DBus.Error.AccessDenied", []any{"refused"})
	}
	all := map[string]any{}
	for _, p := range properties {
		all[p.Name] = p.Value.Value()
	}
	pids, _ := all["PIDs"].([]uint32)
	if len(pids) != 1 || len(proc.ChildrenOf(int(pids[0]))) > 0 {
		return "", godbus.MakeFailedError(os.ErrInvalid) // children would stay outside
	}
	h.scopes[name] = all
	const job = godbus.ObjectPath(managerPath + "/job/1")
	if err := h.conn.Emit(managerPath, managerIface+".JobRemoved", uint32(1), job, name, "done"); err != nil {
		return "", godbus.MakeFailedError(err)
	}
	return job, nil
}

func (h *fakeHost) with(do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do()
}

func TestKeepersAndProxiesGetScopes(t *testing.T) {
	t.Parallel()
	h, underSystemd := newFakeHost(t)
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t), underSystemd)
	settings := func(g *starling.Goal) {
		g.Deploy.Switch, g.Deploy.Limits = starling.SwitchProxy, &starling.Limits{MemoryMB: 1024}
	}
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t), settings))
	m.await(1, starling.MachineHealthy)
	keeper := proc.ParentOf(m.pid())
	h.with(func() {
		if len(h.scopes) != 2 {
			t.Errorf("scopes: %v", h.scopes)
		}
		for name, got := range h.scopes {
			want := map[string]any{"Before": []string{"starling-machine.service"}, "MemoryMax": nil}
			if !strings.HasPrefix(name, "starling-hello-proxy-") {
				want["PIDs"], want["MemoryMax"], want["MemorySwapMax"] = []uint32{uint32(keeper)}, uint64(1<<30), uint64(0)
			}
			for property, value := range want {
				if !reflect.DeepEqual(got[property], value) {
					t.Errorf("%s has %s=%v, want %v", name, property, got[property], value)
				}
			}
		}
		h.refuse = true
	})
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), running(t), settings))
	m.await(2, starling.MachineHealthy)
	if !m.serves("v2") {
		t.Error("a release does not run without a scope")
	}

	h.with(func() { h.refuse = false })
	if !m.agent.scopeFunc()(proc.Scope{App: "hello", ID: "cpu", Pid: m.pid(), Limits: starling.Limits{CPU: 1.5}}) {
		t.Fatal("no scope")
	}
	h.with(func() {
		if got := h.scopes["starling-hello-cpu.scope"]["CPUQuotaPerSecUSec"]; got != uint64(1_500_000) {
			t.Errorf("CPU quota: %v", got)
		}
	})
}

func TestShutdownLeavesEndpointsThenStopsApps(t *testing.T) {
	t.Parallel()
	h, underSystemd := newFakeHost(t)
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t), underSystemd)
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t), func(g *starling.Goal) {
		g.Deploy.Run = []string{"/bin/sh", "-c", `trap 'sleep 1; echo clean >"$STARLING_DATA_DIR/stopped"; kill $!; exit' USR1; "$0" helper-serve & wait`, testapp.Helper(t)}
		g.Deploy.StopSignal, g.Deploy.StopScope, g.Deploy.StopTimeout = "SIGUSR1", starling.StopMain, testapp.Dur(time.Minute)
	}))
	listed := func() bool { return m.report().Serves != nil }
	stop := func() {
		t.Helper()
		m.stop()
		if err := m.agent.AfterStop(); err != nil {
			t.Fatal(err)
		}
	}
	m.await(1, starling.MachineHealthy)
	pid := m.pid()

	m.agent.BeforeStop(t.Context())
	stop()
	if !listed() || !m.serves("v1") {
		t.Fatal("an ordinary stop of the agent affected the app")
	}

	r.leader.forget()
	m.start()
	m.await(1, starling.MachineHealthy)
	h.with(func() { h.state = "stopping" })
	m.agent.BeforeStop(t.Context())
	testenv.Until(t, 30*time.Second, "the machine leaves the endpoints", func() bool { return !listed() })
	if m.pid() != pid {
		t.Fatal("the app was restarted")
	}
	stop()
	if got := testapp.ReadFileOr(m.app("data", "stopped"), ""); got != "clean\n" || proc.Living(pid) {
		t.Errorf("the app did not stop by its own signal: %q", got)
	}

	h.with(func() { h.state = "running" })
	m.start()
	testenv.Until(t, time.Minute, "the app is back after the boot", func() bool { return listed() && m.serves("v1") })
}
