package agent

import (
	"os"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Every driver that runs programs must pass this.
func TestDriverConformance(t *testing.T) { conformance(t, false) }

func TestContainerDriverConformance(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	conformance(t, true)
}

func conformance(t *testing.T, containers bool) {
	native := func(t *testing.T, r *region) *machine { return r.machine("m1", kept(t)) }
	for name, c := range map[string]struct {
		machine func(*testing.T, *region) *machine
		mode    string
		edit    func(*starling.Goal)
		runtime string // of containers; empty: releases are trees of files
	}{
		"native":                 {native, "ok", defaults, ""},
		"native with proxy":      {native, "ok", proxied, ""},
		"native with sockets":    {native, "given", passedSockets, ""},
		"native, stop-first":     {native, "ok", func(g *starling.Goal) { g.Deploy.Switch = starling.SwitchStopFirst }, ""},
		"systemd":                {func(t *testing.T, r *region) *machine { m, _ := unitMachine(t, r); return m }, "ok", byUnit, ""},
		"runc":                   {withRuntime("runc"), "ok", inContainer, "runc"},
		"runc with proxy":        {withRuntime("runc"), "ok", func(g *starling.Goal) { inContainer(g); proxied(g) }, "runc"},
		"runc with sockets":      {withRuntime("runc"), "given", func(g *starling.Goal) { inContainer(g); passedSockets(g) }, "runc"},
		"runc with a fixed port": {withNetwork("runc"), "all-addresses", fixedPort, "runc"},
		"crun with a fixed port": {withNetwork("crun"), "all-addresses", fixedPort, "crun"},
		"crun":                   {withRuntime("crun"), "ok", inContainer, "crun"},
		"crun with sockets":      {withRuntime("crun"), "given", func(g *starling.Goal) { inContainer(g); passedSockets(g) }, "crun"},
	} {
		if containers != (c.runtime != "") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRegion(t)
			r.startCache()
			m := c.machine(t, r)
			smallFiles, current := smallFiles, m.app("current", "version")
			if c.runtime != "" { // the version is beside the image too, for expect
				smallFiles, current = func(version, mode string) map[string][]byte { return helperImage(t, version, mode, nil) }, "version"
			}
			expect := func(step, version string) {
				t.Helper()
				if got, current := m.version(), m.current("version"); got != version || current != version {
					t.Fatalf("after %s: %q answers and current is %q, want %s", step, got, current, version)
				}
			}
			m.deploy(smallFiles("v1", c.mode), starling.MachineHealthy, c.edit)
			expect("the start", "v1")

			m.deploy(smallFiles("v2", c.mode), starling.MachineHealthy, c.edit, func(g *starling.Goal) {
				g.Deploy.Hooks.Pre = []string{"cp", "version", m.app("data", "pre")}
				g.Deploy.Hooks.Post = []string{"cp", current, m.app("data", "post")}
			})
			expect("an update", "v2")
			if pre, post := testapp.ReadFileOr(m.app("data", "pre"), ""), testapp.ReadFileOr(m.app("data", "post"), ""); pre != "v2" || post != "v2" {
				t.Errorf("the hooks saw %q and %q", pre, post)
			}

			m.deploy(smallFiles("v3", "crash"), starling.MachineFailed, c.edit)
			expect("a crash", "v2")
			m.deploy(smallFiles("v4", c.mode), starling.MachineFailed, c.edit, func(g *starling.Goal) { g.Deploy.Hooks.Post = []string{"false"} })
			expect("a failed post-hook", "v2")

			seq := m.submit(smallFiles("v5", c.mode), c.edit)
			m.await(seq, starling.MachineHealthy)
			started := m.fresh("/started")
			m.stop()
			expect("the agent's exit", "v5")
			r.leader.forget()
			m.start()
			if m.await(seq, starling.MachineHealthy); m.fresh("/started") != started {
				t.Error("the next agent restarted the release")
			}

			r.leader.setGoal(goal(seq+1, starling.Digest{}))
			m.await(seq+1, starling.MachineHealthy)
			testenv.Until(t, time.Minute, "the port is closed", func() bool { _, err := m.get("/version"); return err != nil })
			if _, err := os.Lstat(m.app("current")); !os.IsNotExist(err) {
				t.Errorf("current remains: %v", err)
			}
		})
	}
}
