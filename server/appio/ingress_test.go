package appio_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/ingress"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestIngressNeverOmitsEndpointsThatItCannotRead(t *testing.T) {
	relay := &cellServing{deaf: true}
	b := benchWithSpeaker(t, relay)
	claim := func(a *starling.App) { a.Deploy.Hosts = []string{"shop.example"} }
	term := servertest.ToStaging(t, b, claim)
	tickets := b.Enlist(2)
	b.Look(term)
	g, _ := b.FSM.View().Goal("web")
	slots := []int{tickets[0].Slot, tickets[1].Slot}
	poll := func(serving uint64, deaf bool, want string, servers ...rpc.CellServer) {
		t.Helper()
		relay.deaf = deaf
		relay.say(serving, slots, servers...)
		b.Clock.Advance(appio.ServeLookMax)
		b.CellReport(term, "m0", tickets[0].Cell, slots, rpc.CellApp{App: "web", Generation: g.Generation, Revision: g.Revision, Serving: serving})
		addresses, err := b.Server.AppIO.IngressAddresses(t.Context(), "us")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(addresses(starling.IngressRoute{App: "web", Process: "web"}).Addresses)
		}
		if !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	const both = "[10.0.0.0:80 10.0.0.1:81]"
	poll(1, true, "not known yet")
	poll(1, false, both, serves("m0", 80), serves("m1", 81))
	asked := relay.asked
	if poll(1, false, both); relay.asked != asked {
		t.Error("a cell was asked about an app that has not changed")
	}
	poll(2, true, both)
	poll(2, false, "[10.0.0.1:81]", serves("m1", 81))
	poll(3, false, both) // between two releases
	if _, err := b.Server.AppIO.IngressAddresses(t.Context(), "eu"); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("an unknown region: %v", err)
	}

	b.Look(b.Elect())
	for _, step := range []struct {
		pause time.Duration
		want  error
	}{{30 * time.Second, starling.ErrUnavailable}, {time.Second, nil}} {
		b.Clock.Advance(step.pause)
		if _, err := b.Server.AppIO.IngressAddresses(t.Context(), ""); !errors.Is(err, step.want) {
			t.Errorf("a new leader that has inherited nothing, and has not heard its cell: %v, want %v", err, step.want)
		}
	}

	b.App("later", claim)
	b.App("web", claim)
	const conflict = "app later gets no requests for shop.example, which app web claimed earlier"
	if all := b.Server.Status.Warnings(); !slices.ContainsFunc(all, func(w starling.Warning) bool { return w.Text == conflict }) {
		t.Errorf("status: %v", all)
	}
	if p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "later"}); err != nil || !strings.Contains(fmt.Sprint(p.Warnings), conflict) {
		t.Errorf("plan: %v, %v", p, err)
	}
}

// BenchmarkIngressPoll measures a poll that refreshes every app. Each runs on four machines, and none has changed.
func BenchmarkIngressPoll(tb *testing.B) {
	for _, apps := range []int{500, 5000} {
		tb.Run(fmt.Sprint(apps), func(tb *testing.B) {
			relay := new(cellServing)
			b := benchWithSpeaker(tb, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.URL.RawQuery = "app=web"
				relay.ServeHTTP(w, r)
			}))
			term, tickets := b.Elect(), b.Enlist(4)
			slots := []int{tickets[0].Slot, tickets[1].Slot, tickets[2].Slot, tickets[3].Slot}
			relay.say(1, slots, serves("m0", 80), serves("m1", 80), serves("m2", 80), serves("m3", 80))
			var reports []rpc.CellApp
			for i := range apps {
				name := fmt.Sprint("app", i)
				b.App(name, func(a *starling.App) { a.Deploy.Hosts = []string{name + ".example"} })
				b.Submit(fmt.Sprint("d", i), name, b.Artifact(name))
				reports = append(reports, rpc.CellApp{App: name, Serving: 1})
			}
			b.Look(term)
			cell, _ := b.FSM.View().Cell(tickets[0].Cell)
			page := rpc.CellReport{Cell: tickets[0].Cell, Version: cell.Version, Relay: servertest.Node("us", "m0", starling.RoleMachine), Gossip: "m0:7473", Alive: relay.said.Heard}
			for page.Apps = range slices.Chunk(reports, rpc.MaxReports) {
				page.Base, page.Seq = page.Seq, page.Seq+1
				if _, _, err := term.State.CellReport(b.FSM.View(), page, b.Clock.Now()); err != nil {
					tb.Fatal(err)
				}
			}
			poll := func() error {
				b.Clock.Advance(time.Second)
				addresses, err := b.Server.AppIO.IngressAddresses(tb.Context(), "")
				if err != nil {
					return err
				}
				all := b.Server.Replica.Apps()
				claims := ingress.ClaimsOf(all)
				text, err := json.Marshal(ingress.Traefik(claims, claims.Routes(all), addresses))
				if n := bytes.Count(text, []byte("http://")); n != 4*apps {
					tb.Fatalf("%d endpoints", n)
				}
				tb.ReportMetric(float64(len(text)), "bytes")
				return err
			}
			testenv.Eventually(tb, time.Minute, poll)
			for tb.Loop() {
				if err := poll(); err != nil {
					tb.Fatal(err)
				}
			}
		})
	}
}

func benchWithSpeaker(t testing.TB, relay http.Handler) *servertest.Bench {
	at := httptest.NewServer(relay)
	t.Cleanup(at.Close)
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		servertest.WithCells(4)(c)
		c.DialCell = func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", at.Listener.Addr().String())
		}
	}, servertest.Node("us", "c1", starling.RoleCache))
	t.Cleanup(func() { b.Server.Replica.ToCells.CloseIdleConnections() })
	return b
}
