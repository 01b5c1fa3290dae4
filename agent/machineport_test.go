package agent

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestMachinePortGoesToItsUser(t *testing.T) {
	for name, c := range map[string]struct {
		first, second         portUse
		listens, closes, idle bool
		want                  string
	}{
		"the first runs without it": {first: portUse{up: true}, idle: true, want: "second"},
		"the first may bind it yet": {first: portUse{up: true}, want: "first"},
		"the first listened before": {first: portUse{up: true}, idle: true, listens: true, closes: true, want: "first"},
		"the first listens":         {first: portUse{up: true}, listens: true, want: "first"},
		"the first is starting":     {want: "first"},
		"both name it":              {first: portUse{named: true, up: true}, second: portUse{named: true}, want: "first"},
		"only the second names it":  {second: portUse{named: true}, want: "second"},
	} {
		t.Run(name, func(t *testing.T) {
			port := 1 // nothing listens there
			var ln net.Listener
			if c.listens {
				var err error
				ln, err = net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				defer ln.Close()
				port = ln.Addr().(*net.TCPAddr).Port
			}
			b := openBook(t, t.TempDir(), port)
			b.note("first", c.first)
			b.note("second", c.second)
			if c.idle {
				b.uses["first"] = portUse{up: true, since: time.Now().Add(-portIdleAfter)}
			}
			if c.closes {
				b.apps["first"] = bookedPorts{Given: appPorts{"": port}}
			}
			for i, app := range []string{"first", "second", "first", "second"} {
				got, err := b.assign(app, &starling.DeploySpec{})
				if c.closes && i == 0 {
					err = errors.Join(err, ln.Close())
				}
				if err != nil || i > 0 && (got[""] == port) != (app == c.want) {
					t.Errorf("step %d: %s has %v, %v; the machine's port is %d", i, app, got, err, port)
				}
			}
		})
	}
}

func TestNamesPort(t *testing.T) {
	for arg, want := range map[string]bool{"-p$PORT": true, "${PORT:-80}": true, "$PORT_ADMIN": false, "REPORT": false} {
		if got := namesPort(&starling.DeploySpec{Run: []string{"x", arg}}); got != want {
			t.Errorf("%s: %t", arg, got)
		}
	}
}

func TestMachinePortIsReclaimedAtOnceForItsUser(t *testing.T) {
	for _, d := range []starling.DeploySpec{{Run: []string{"web", "$PORT"}}, {Port: 1}} {
		b := openBook(t, t.TempDir(), 1)
		b.apps["worker"] = bookedPorts{Given: appPorts{"": 1}}
		b.note("worker", portUse{up: true})
		if got, err := b.assign("web", &d); err != nil || got[""] != 1 {
			t.Errorf("%+v has %v, %v", d, got, err)
		}
	}
}

func TestDrainedAppKeepsTheMachinesPortUntilItIsDeleted(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		r.startCache()
		m, g := r.machine("m1"), goal(1, r.push(smallFiles("v1", "ok")))
		r.leader.setGoal(g)
		m.await(1, starling.MachineHealthy)
		if _, err := m.agent.ports.assign("hello", &g.Deploy); err != nil {
			t.Fatal(err)
		}
		r.leader.drain("m1")
		time.Sleep(time.Minute)
		m.stop()
		m.start()
		time.Sleep(time.Minute)
		m.agent.Readiness(t.Context()) // synchronizes with the loop, which has loaded the ports
		if got := m.agent.ports.of("hello", &g.Deploy); m.current("version") != "" || got[""] != m.port {
			t.Errorf("after a drain and a restart, the app has the ports %v", got)
		}
		r.leader.setGoal(goal(2, starling.Digest{}, func(g *starling.Goal) { g.Deleted, g.Deploy.Targets = true, starling.StoppedTargets }))
		time.Sleep(time.Minute)
		if got := m.agent.ports.of("hello", &g.Deploy); got != nil {
			t.Errorf("the deleted app has the ports %v", got)
		}
	})
}
