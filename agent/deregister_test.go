package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// balanced adds hooks that note their release, and fail unless the app answers.
func balanced(t *testing.T, delay time.Duration) func(*starling.Goal) {
	note := func(what string) []string {
		const script = `"$0" helper-ask "http://127.0.0.1:$PORT/healthz" && printf '%s ' "$1$(cat version)" >>"$STARLING_DATA_DIR/hooks"`
		return []string{"sh", "-c", script, testapp.Helper(t), what}
	}
	return func(g *starling.Goal) {
		g.Deploy.DeregisterDelay, g.Deploy.Hooks.Deregister, g.Deploy.Hooks.Register = testapp.Dur(delay), note("-"), note("+")
	}
}

// awaitHooks waits for the notes of balanced since the last call.
func (m *machine) awaitHooks(want string) {
	m.r.t.Helper()
	var got string
	m.until("the hooks "+want, func() bool {
		got = strings.TrimSpace(testapp.ReadFileOr(m.app("data", "hooks"), ""))
		return len(got) >= len(want)
	})
	if err := os.Remove(m.app("data", "hooks")); err != nil || got != want {
		m.r.t.Fatalf("the hooks were %q, want %q (error: %v)", got, want, err)
	}
}

func TestBalancerHooksSurroundEveryPlannedStop(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"program", "unit"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRegion(t)
			r.startCache()
			var m *machine
			method, hooks := withoutOverlap, balanced(t, time.Millisecond)
			if name == "unit" {
				m, _ = unitMachine(t, r)
				method = byUnit
			} else {
				m = r.machine("m1", kept(t))
			}
			m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, method, hooks)
			m.awaitHooks("+v1")
			m.deploy(smallFiles("v2", "crash"), starling.MachineFailed, method, hooks)
			m.awaitHooks("-v1 +v1")
			m.deploy(smallFiles("v3", "ok"), starling.MachineHealthy, method, hooks)
			m.awaitHooks("-v1 +v3")
			r.leader.drain("m1")
			m.awaitHooks("-v3")
			r.leader.drain()
			m.awaitHooks("+v3")
			m.await(3, starling.MachineHealthy)
			m.deploy(smallFiles("without hooks", "ok"), starling.MachineHealthy, method)
			m.awaitHooks("-v3 +v3")
		})
	}
}

func TestDeregisterDelay(t *testing.T) {
	r, m := sharing(t)
	hooks := balanced(t, time.Hour)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, proxied, hooks)
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, proxied, hooks)
	m.awaitHooks("+v1") // releases that overlap stay registered
	pid := m.fresh("/pid")
	delays := func(version string) {
		t.Helper()
		m.awaitHooks("-" + version)
		m.awaitReport("no endpoint", func(r starling.MachineReport) bool { return r.Serves == nil && !r.Running.IsZero() })
		if ready := m.agent.Readiness(t.Context()); len(ready.Waiting) == 0 || m.version() != version {
			t.Fatalf("during the delay: %+v, and %q answers", ready, m.version())
		}
	}

	m.submit(smallFiles("v3", "ok"), withoutOverlap, hooks)
	delays("v2")
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, proxied, hooks)
	if m.awaitHooks("+v2"); m.fresh("/pid") != pid || m.report().Serves == nil {
		t.Fatal("after a cancelled switch, the release was restarted or is not listed")
	}

	m.deploy(smallFiles("v4", "ok"), starling.MachineHealthy, withoutOverlap, hooks, func(g *starling.Goal) { g.AtOnce = true })
	m.awaitHooks("-v2 +v4")

	m.fresh("/sicken") // so the deregister hook fails too
	m.until("the app is unhealthy", func() bool { return m.report().Ailing })
	m.deploy(smallFiles("v5", "ok"), starling.MachineHealthy, withoutOverlap, hooks)
	if m.awaitHooks("+v5"); !strings.Contains(testapp.ReadFileOr(m.app(outputName), ""), "starling: deregister hook: ") {
		t.Error("the app's output does not show that the hook failed")
	}

	r.leader.drain("m1")
	delays("v5")
}

// A load balancer may still list a machine whose app has crashed a moment ago, and answers again.
func TestDeregisterDelayAppliesDuringHealthyAfter(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"program", "unit"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRegion(t)
			r.startCache()
			var m *machine
			method, fault := withoutOverlap, "/die"
			if name == "unit" {
				m, _ = unitMachine(t, r)
				method, fault = byUnit, "/sicken"
			} else {
				m = r.machine("m1", kept(t))
			}
			passes := filepath.Join(t.TempDir(), "passes")
			m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, method, balanced(t, time.Hour), func(g *starling.Goal) {
				h := g.Deploy.Health
				h.HTTP, h.Exec = "", []string{"sh", "-c", `"$0" helper-ask "http://127.0.0.1:$PORT/healthz" && echo >>"$1"`, testapp.Helper(t), passes}
				h.HealthyAfter, h.Deadline = starling.Duration(2*time.Second), starling.Duration(time.Minute)
			})
			m.awaitHooks("+v1")
			m.fresh(fault)
			m.until("the app is unhealthy", func() bool { return m.report().Ailing })
			before := len(testapp.ReadFileOr(passes, ""))
			m.fresh("/recover")
			m.until("two checks pass", func() bool { return len(testapp.ReadFileOr(passes, "")) >= before+2 })

			m.submit(smallFiles("v2", "ok"), method, balanced(t, time.Hour))
			m.until("the delay begins, or the app stops", func() bool { return m.report().Remark.Cause == causeDeregistering || m.version() != "v1" })
			if got := m.version(); got != "v1" {
				t.Fatalf("the app was stopped without the delay: %q", got)
			}
		})
	}
}

func TestRollbackWithoutHooksStaysRegistered(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, withoutOverlap, balanced(t, time.Millisecond))
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, withoutOverlap, func(g *starling.Goal) { g.Priority = starling.MaxPriority })
	m.awaitHooks("+v2")
}

func TestStopAtOnceSkipsTheDelay(t *testing.T) {
	_, m := sharing(t)
	hooks := balanced(t, time.Hour)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, hooks)
	m.submit(smallFiles("v1", "ok"), hooks, func(g *starling.Goal) { g.AtOnce, g.Deploy.Targets = true, starling.StoppedTargets })
	m.untilClosed()
	m.awaitHooks("+v1 -v1")
}

func TestFailingRegisterHookIsReportedAndRepeated(t *testing.T) {
	_, m := sharing(t)
	seq := m.submit(smallFiles("v1", "ok"), func(g *starling.Goal) { g.Deploy.Hooks.Register = []string{"test", "-e", m.app("data", "works")} })
	m.awaitReport("the failure", func(r starling.MachineReport) bool {
		return r.State == starling.MachineActivating && r.Ailing && strings.HasPrefix(r.Reason, "register hook: ")
	})
	if err := os.WriteFile(m.app("data", "works"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	m.await(seq, starling.MachineHealthy)
}

func TestRebootRunsTheBalancerHooks(t *testing.T) {
	h, underSystemd := newFakeHost(t)
	_, m := sharing(t, underSystemd)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, balanced(t, time.Millisecond))
	h.with(func() { h.state = "stopping" })
	m.agent.BeforeStop(t.Context())
	if ready := m.agent.Readiness(t.Context()); len(ready.Waiting) == 0 {
		t.Error("the machine is ready while it shuts down")
	}
	m.stop()
	if err := m.agent.AfterStop(); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.awaitHooks("+v1 -v1 +v1")
}

func TestAnAppWithHostsLeavesTheIngressBeforeItStops(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*starling.Goal)
		want   time.Duration
	}{
		"by default":        {func(*starling.Goal) {}, 12 * time.Second},
		"a stated delay":    {func(g *starling.Goal) { g.Deploy.DeregisterDelay = testapp.Dur(time.Second) }, time.Second},
		"without hosts":     {func(g *starling.Goal) { g.Deploy.Hosts = nil }, 0},
		"at once":           {func(g *starling.Goal) { g.AtOnce = true }, 0},
		"all stop together": {func(g *starling.Goal) { g.Deploy.Strategy.MaxUnavailable = "" }, 0},
	} {
		g := &starling.Goal{Deploy: starling.DeploySpec{Run: []string{"a"}, Hosts: []string{"a.example"}, Strategy: starling.Strategy{MaxUnavailable: "25%"}}}
		c.change(g)
		if got := new(appOps).departureOf(t.Context(), activeRelease{goal: g}, g).delay; got != c.want {
			t.Errorf("%s: the delay is %s, want %s", name, got, c.want)
		}
	}
}
