package appio_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// cellServing is a cell's speaker that says who serves.
type cellServing struct {
	mu    sync.Mutex
	said  rpc.CellServing
	asked int
	deaf  bool
}

func (c *cellServing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked++
	if c.deaf || r.URL.Query().Get("app") != "web" {
		rpc.WriteProblem(w, starling.ErrUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(c.said) // the test sees what is missing
}

func (c *cellServing) say(serving uint64, heard []int, servers ...rpc.CellServer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.said = rpc.CellServing{Serving: serving, Servers: servers}
	for _, slot := range heard {
		c.said.Heard.Set(slot)
	}
}

func serves(name string, port int) rpc.CellServer {
	return rpc.CellServer{Name: name, Host: "10.0.0." + name[1:], Deployment: "d1", Ports: map[string]int{"": port}}
}

// benchWith returns a server whose cells all answer through relay.
func benchWith(t *testing.T, relay *cellServing) *servertest.Bench {
	t.Helper()
	at := httptest.NewServer(relay)
	t.Cleanup(at.Close)
	with := servertest.WithCells(4)
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		with(c)
		c.DialCell = func(ctx context.Context, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", at.Listener.Addr().String())
		}
	}, servertest.Node("us", "c1", starling.RoleCache))
	t.Cleanup(func() { b.Server.Replica.ToCells.CloseIdleConnections() })
	return b
}

func TestEndpointsFollowTheirMachines(t *testing.T) {
	relay := &cellServing{}
	b := benchWith(t, relay)
	term := servertest.ToStaging(t, b, nil)
	tickets := b.Enlist(3)
	b.Look(term)
	g, _ := b.FSM.View().Goal("web")
	slots := []int{tickets[0].Slot, tickets[1].Slot, tickets[2].Slot}
	report := func(serving uint64, alive ...int) {
		b.CellReport(term, "m0", tickets[0].Cell, alive, rpc.CellApp{App: "web", Generation: g.Generation, Revision: g.Revision, Serving: serving})
	}
	var index uint64
	expect := func(when string, want ...string) starling.EndpointList {
		t.Helper()
		b.Clock.Advance(appio.ServeLookMax)
		out, err := b.Server.AppIO.Endpoints(t.Context(), "web", "", index, time.Second)
		got := []string{}
		for _, e := range out.List {
			if e.StaleSince.IsZero() == (e.Health == starling.EndpointSilent) {
				t.Errorf("%s: exactly the silent entries have an age: %+v", when, e)
			}
			got = append(got, e.Machine+" "+string(e.Health))
		}
		if err != nil || len(got) != len(want) {
			t.Fatalf("%s: %v, %v; want %v", when, got, err, want)
		}
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("%s: %v; want %v", when, got, want)
			}
		}
		if out.Index == index {
			t.Errorf("%s: the index is the same", when)
		}
		index = out.Index
		return out
	}

	relay.say(7, slots, serves("m0", 8080), serves("m1", 8081))
	b.CellReport(term, "m0", tickets[0].Cell, slots, rpc.CellApp{App: "other"})
	expect("a new leader has only the first page of the cell's apps", "m0 healthy", "m1 healthy")
	index = 0
	report(7, slots...)
	out := expect("two serve", "m0 healthy", "m1 healthy")
	if e := out.List[1]; e.Address != "10.0.0.1" || e.Port != 8081 || e.Release != "d1" || e.Region != "us" || e.Zone != "a" {
		t.Errorf("%+v", e)
	}

	asked := relay.asked
	b.Clock.Advance(appio.ServeLookMax)
	if out, err := b.Server.AppIO.Endpoints(t.Context(), "web", "us", index, 300*time.Millisecond); err != nil || out.Index != index || relay.asked != asked {
		t.Errorf("nothing has changed: %+v, %v, the cell was asked %d times", out, err, relay.asked-asked)
	}

	ill := serves("m0", 8080)
	ill.Ailing = true
	relay.say(8, slots, ill, serves("m1", 8081), serves("m2", 8080))
	report(8, slots...)
	expect("one is not well, one more serves", "m0 ailing", "m1 healthy", "m2 healthy")

	several := serves("m1", 0)
	several.Ports, several.Processes = nil, []starling.ServingProcess{{Name: "web", Ports: map[string]int{"": 8080, "admin": 9090}}, {Name: "web", Ports: map[string]int{"": 8081}, Ailing: true}}
	relay.say(9, slots, ill, several, serves("m2", 8080))
	report(9, slots...)
	out = expect("one serves by two copies of a process", "m0 ailing", "m1 healthy", "m1 ailing", "m2 healthy")
	if a, b := out.List[1], out.List[2]; a.Process != "web" || a.Port != 8080 || a.Ports["admin"] != 9090 || b.Process != "web" || b.Port != 8081 || b.Address != "10.0.0.1" {
		t.Errorf("%+v, %+v", a, b)
	}
	relay.say(10, slots, ill, serves("m1", 8081), serves("m2", 8080))
	report(10, slots...)
	expect("and by one again", "m0 ailing", "m1 healthy", "m2 healthy")

	if _, err := b.Server.Fleet.SetStanding(t.Context(), "ann", starling.StandingChange{Name: "m0", To: starling.StandingDraining}); err != nil {
		t.Fatal(err)
	}
	expect("a machine drains, and still serves", "m1 healthy", "m2 healthy")

	relay.say(11, slots[:1]) // a new speaker, which has heard one machine so far
	report(11, slots[0], slots[1])
	expect("one is not seen, the others are not heard", "m1 healthy", "m2 silent")
	b.Clock.Advance(appio.ServeSilentFor)
	report(11, slots[0], slots[1])
	expect("for a minute")

	if _, err := b.Server.AppIO.Endpoints(t.Context(), "nope", "", 0, 0); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("an app that does not exist: %v", err)
	}
	if _, err := b.Server.AppIO.Endpoints(t.Context(), "web", "eu", 0, 0); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("a region that does not exist: %v", err)
	}

	// A new leader does not take for gone what it has not heard of.
	relay.mu.Lock()
	relay.deaf = true
	relay.mu.Unlock()
	before := index
	term = b.Elect()
	b.Look(term)
	report(9, slots...)
	if out, err := b.Server.AppIO.Endpoints(t.Context(), "web", "", 0, 0); err != nil || out.Index != before {
		t.Errorf("what was told last holds: %+v, %v", out, err)
	}
	b.Server.AppIO = appio.New(b.Server.Replica, appio.Config{}) // forgets what regions have reported
	if _, err := b.Server.AppIO.Endpoints(t.Context(), "web", "", 0, 0); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("nothing was told before: %v", err)
	}
}

func TestAMachineThatMissedARollbackGetsVisitorsOnlyAsALastResort(t *testing.T) {
	relay := &cellServing{}
	b := benchWith(t, relay)
	term := servertest.ToStaging(t, b, nil)
	tickets := b.Enlist(2)
	slots := []int{tickets[0].Slot, tickets[1].Slot}
	var reports uint64
	report := func(app rpc.CellApp) {
		g, _ := b.FSM.View().Goal("web")
		app.App, app.Generation, app.Revision = "web", g.Generation, g.Revision
		b.CellReport(term, "m0", tickets[0].Cell, slots, app)
	}
	succeed := func(id string) {
		b.Run(term, time.Minute, time.Second, func() bool {
			b.Place(term, b.Deployment(id).Artifact)
			report(rpc.CellApp{Counts: starling.Counts{Target: 2, Due: 2, Staged: 2, Healthy: 2}})
			return b.Deployment(id).Phase.Terminal()
		})
		servertest.WantPhase(t, b.Deployment(id), starling.PhaseSucceeded)
	}
	visited := func(releases ...string) (machines []string) {
		var servers []rpc.CellServer
		for i, release := range releases {
			servers = append(servers, serves(fmt.Sprint("m", i), 8080))
			servers[i].Deployment = release
		}
		reports++
		relay.say(reports, slots, servers...)
		b.Clock.Advance(appio.ServeLookMax)
		report(rpc.CellApp{Serving: reports})
		out, err := b.Server.AppIO.Endpoints(t.Context(), "web", "", 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range out.List {
			if e.GetsVisitors {
				machines = append(machines, e.Machine)
			}
		}
		return machines
	}
	want := func(when string, got []string, machines ...string) {
		t.Helper()
		if !slices.Equal(got, machines) {
			t.Errorf("%s: %v get visitors, want %v", when, got, machines)
		}
	}
	succeed("d1")
	b.Submit("d2", "web", b.Artifact("v2"))
	succeed("d2")
	want("after a missed deployment", visited("d2", "d1"), "m0", "m1")
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d3", App: "web", Rollback: true, Stepwise: true, Preempt: true})
	want("during the rollback, whose first machine must not get all visitors", visited("d3", "d2"), "m0", "m1")
	succeed("d3")
	want("after the rollback", visited("d3", "d2"), "m0")
	want("without a better machine", visited("d2", "d2"), "m0", "m1")
}
