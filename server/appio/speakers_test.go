package appio_test

import (
	"context"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestEndpointsOfAPartitionedCell(t *testing.T) {
	speakers, addrs := map[string]*cellServing{"m0": {}, "m1": {}}, map[string]string{}
	for name, speaker := range speakers {
		at := httptest.NewServer(speaker)
		t.Cleanup(at.Close)
		addrs[name] = at.Listener.Addr().String()
	}
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		servertest.WithCells(4)(c)
		c.DialCell = func(ctx context.Context, addr string) (net.Conn, error) {
			name, _, _ := strings.Cut(addr, ".")
			return new(net.Dialer).DialContext(ctx, "tcp", addrs[name])
		}
	}, servertest.Node("us", "c1", starling.RoleCache))
	t.Cleanup(b.Server.Replica.ToCells.CloseIdleConnections)
	term := servertest.ToStaging(t, b, nil)
	tickets := b.Enlist(3)
	b.Look(term)
	g, _ := b.FSM.View().Goal("web")
	slots := []int{tickets[0].Slot, tickets[1].Slot, tickets[2].Slot}
	// expect has m0 see the first `split` of m0, m2 and m1 alive, and m1 the rest.
	expect := func(when string, split int, want ...string) {
		t.Helper()
		b.Clock.Advance(appio.ServeLookMax)
		order := []int{slots[0], slots[2], slots[1]}
		for name, alive := range map[string][]int{"m0": order[:split], "m1": order[split:]} {
			b.CellReport(term, name, tickets[0].Cell, alive, rpc.CellApp{App: "web", Generation: g.Generation, Revision: g.Revision, Serving: speakers[name].said.Serving})
		}
		out, err := b.Server.AppIO.Endpoints(t.Context(), "web", "", 0, 0)
		var got []string
		for _, e := range out.List {
			got = append(got, e.Machine+" "+string(e.Health))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", when, got, err, want)
		}
	}
	ailing := serves("m2", 80)
	ailing.Ailing = true
	speakers["m1"].say(1, slots[1:], serves("m1", 80), ailing)
	for sum := range uint64(2) {
		speakers["m0"].say(2+sum, slots, serves("m0", 80), serves("m2", 80))
		expect("m0 has outdated reports on the others", 1, "m0 healthy", "m1 healthy", "m2 ailing")
	}
	expect("m2 has recovered, and reports to m0 again", 2, "m0 healthy", "m1 healthy", "m2 healthy")
}
