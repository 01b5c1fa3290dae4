package agent

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func openBook(t *testing.T, dir string, machine int, running ...string) *portBook {
	t.Helper()
	return openBookAt(t, dir, testenv.PortBlock(t), machine, running...)
}

// openBookAt opens a book with a range of three ports.
func openBookAt(t *testing.T, dir string, from, machine int, running ...string) *portBook {
	t.Helper()
	b := &portBook{log: slog.New(slog.DiscardHandler)}
	if err := b.open(dir, fmt.Sprint(from, "-", from+2), map[string]string{"PORT": strconv.Itoa(machine)}, running); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestPortsOfApps(t *testing.T) {
	dir, from := t.TempDir(), testenv.PortBlock(t)
	b := openBookAt(t, dir, from, 8080, "old", "older") // both ran before ports were assigned
	for _, step := range []struct {
		app   string
		spec  starling.DeploySpec
		port  int // 0: one of the range
		error string
	}{
		{app: "old", port: 8080}, {app: "older", port: 8080},
		{app: "new"}, {app: "new"},
		{app: "fixed", spec: starling.DeploySpec{Port: 9000}, port: 9000},
		{app: "other", spec: starling.DeploySpec{Port: 9000}, error: "port 9000 is assigned to app fixed on this machine"},
		{app: "other", spec: starling.DeploySpec{Port: 9001, Ports: map[string]int{"admin": 0}}, port: 9001},
		{app: "last"},
		{app: "toomany", error: fmt.Sprintf("no port from %d to %d is free", from, from+2)},
	} {
		got, err := b.assign(step.app, &step.spec)
		if step.error != "" {
			if err == nil || !strings.Contains(err.Error(), step.error) {
				t.Errorf("%s: error %v, want %q", step.app, err, step.error)
			}
			continue
		}
		if err != nil || step.port != 0 && got[""] != step.port || step.port == 0 && (got[""] < from || got[""] > from+2) {
			t.Errorf("%s has %v, %v; want %d", step.app, got, err, step.port)
		}
		again, err := openBookAt(t, dir, from, 8080).assign(step.app, &step.spec)
		if err != nil || again[""] != got[""] {
			t.Errorf("%s has %v after a restart, and not %v, %v", step.app, again, got, err)
		}
	}
	if err := b.release("new"); err != nil {
		t.Fatal(err)
	}
	if _, err := b.assign("toomany", &starling.DeploySpec{}); err != nil {
		t.Errorf("a port that was given back is not free: %v", err)
	}
	if _, _, err := parsePorts("80"); !starling.IsInvalid(err) {
		t.Errorf("a port is no range: %v", err)
	}
}

// An app that was given the machine's port, and asks for that number for something else now, gets another one for $PORT.
func TestNoPortIsGivenTwice(t *testing.T) {
	b := openBook(t, t.TempDir(), 8080, "old")
	got, err := b.assign("old", &starling.DeploySpec{Ports: map[string]int{"admin": 8080}})
	if err != nil || got["admin"] != 8080 || got[""] == 8080 || got[""] == 0 {
		t.Errorf("%v, %v", got, err)
	}
}

// Two apps of a machine, whose env sets one PORT, do not get in each other's way. What a stranger holds is refused
// with the old release untouched.
func TestAppsHavePortsOfTheirOwn(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t))
	v1 := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	named := func(name string, seq uint64, edit func(*starling.DeploySpec)) {
		r.leader.setGoal(goal(seq, v1, running(t), func(g *starling.Goal) { g.App = name; edit(&g.Deploy) }))
	}
	settled := func(name string, seq uint64) (rep starling.MachineReport) {
		testenv.Until(t, 30*time.Second, name+" has settled", func() bool {
			rep = r.leader.report("m1", name)
			return rep.Generation.Sequence == seq && (rep.State == starling.MachineHealthy || rep.State == starling.MachineFailed)
		})
		return rep
	}
	named("second", 1, func(d *starling.DeploySpec) {
		d.Env = map[string]string{"WHERE": "http://$STARLING_NODE:$PORT/$PORT_ADMIN"}
		d.Ports = map[string]int{"admin": 0}
	})
	if rep := settled("second", 1); rep.State != starling.MachineHealthy {
		t.Fatalf("%+v", rep)
	}
	ports := wheres(t, m, "second")
	if len(ports) != 1 || !strings.HasPrefix(ports[0], "http://m1:"+m.conf.Ports[:2]) || strings.Contains(ports[0], strconv.Itoa(m.port)) {
		t.Errorf("WHERE is %q, and the first app's port %d", ports, m.port)
	}

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	strange, err := strconv.Atoi(port)
	if err != nil {
		t.Fatal(err)
	}
	for seq, tt := range []struct {
		edit   func(*starling.DeploySpec)
		reason string
	}{
		{func(d *starling.DeploySpec) { d.Port = m.port }, "is assigned to app hello on this machine"},
		{func(d *starling.DeploySpec) { d.Port = strange }, "in use"},
		{func(d *starling.DeploySpec) { d.Env = map[string]string{"A": "$PROT"} }, "$PROT is not set"},
		{func(d *starling.DeploySpec) { d.Env = map[string]string{"A": "b"}; d.Run = append(d.Run, "$PROT") }, "did you mean PORT"},
	} {
		named("second", uint64(seq+2), tt.edit)
		if rep := settled("second", uint64(seq+2)); rep.State != starling.MachineFailed || !strings.Contains(rep.Reason, tt.reason) {
			t.Errorf("want %q: %+v", tt.reason, rep)
		}
		if now := wheres(t, m, "second"); len(now) != 1 || now[0] != ports[0] {
			t.Errorf("%q has touched the release that runs: %v", tt.reason, now)
		}
	}
}

// wheres returns the variable WHERE of each process of an app's release.
func wheres(t *testing.T, m *machine, app string) (out []string) {
	t.Helper()
	pids, err := (&proc.Tree{App: m.dir + "/apps/" + app}).Look()
	if err != nil {
		t.Fatal(err)
	}
	for _, pid := range pids {
		b, err := os.ReadFile(proc.File(pid, "environ"))
		if err != nil {
			t.Fatal(err)
		}
		if where := proc.ValueOf(strings.Split(string(b), "\x00"), "WHERE"); where != "" { // the keeper has none
			out = append(out, where)
		}
	}
	return out
}
