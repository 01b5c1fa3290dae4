package servertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// CellFleet is a bench with cells, and a goal in force for app web.
type CellFleet struct {
	*Bench
	Term    *replica.Term
	Tickets []rpc.Ticket
}

// NewCellFleet returns a fleet of the machines m0, m1, … in cells of a given size. The first term knows them all.
func NewCellFleet(t *testing.T, cellMax, machines int) *CellFleet {
	t.Helper()
	f := &CellFleet{Bench: NewBench(t, "us", WithCells(cellMax), USCache)}
	f.Look(f.Elect())
	f.Tickets = f.Enlist(machines)
	f.App("web", nil)
	f.Submit("d1", "web", f.Artifact("v1"))
	f.Term = f.Elect()
	f.Look(f.Term)
	return f
}

// SlotsOf lists the slots of machines.
func (f *CellFleet) SlotsOf(machines ...int) []int {
	var out []int
	for _, i := range machines {
		out = append(out, f.Tickets[i].Slot)
	}
	return out
}

// Say sends a cell's report from one of its machines. The report covers some members, which are all in one state.
func (f *CellFleet) Say(relay int, state starling.MachineState, machines ...int) rpc.CellReportResponse {
	f.T.Helper()
	g := f.Goal()
	tally := cell.NewTally("us")
	var nodes []starling.Node
	for _, i := range machines {
		nodes = append(nodes, Node("us", fmt.Sprintf("m%d", i), starling.RoleMachine))
	}
	slices.SortFunc(nodes, func(a, b starling.Node) int { return slices.Compare([]byte(a.Name), []byte(b.Name)) })
	tally.SetMembers(nodes)
	for _, n := range nodes {
		r := starling.MachineReport{Node: n.Name, App: g.App, Generation: g.Generation, State: state, ChunksDone: 1, ChunksTotal: 2, FetchMS: 100}
		if _, err := tally.Record(r, f.Clock.Now()); err != nil {
			f.T.Fatal(err)
		}
	}
	app, _ := tally.Count(g, f.Clock.Now())
	return f.CellReport(f.Term, fmt.Sprintf("m%d", relay), f.Tickets[relay].Cell, f.SlotsOf(machines...), app)
}

// RepeatForGrace repeats a report of staged machines until the grace period of the others is over.
func (f *CellFleet) RepeatForGrace(relay int, machines ...int) {
	f.T.Helper()
	for range rpc.SuspectGrace / time.Second {
		f.Clock.Advance(time.Second)
		f.Say(relay, starling.MachineStaged, machines...)
	}
}

func (f *CellFleet) Goal() *starling.Goal {
	f.T.Helper()
	g, ok := f.FSM.View().Goal("web")
	if !ok {
		f.T.Fatal("no goal")
	}
	return g
}

// Counts is what the region reports; ok is false while it does not know.
func (f *CellFleet) Counts() (c starling.Counts, ok bool) {
	f.T.Helper()
	f.Look(f.Term)
	r, ok := f.Term.State.ReportOn(f.FSM.View(), "web", f.Clock.Now())
	r.Counts.Samples, r.Counts.Slowest = nil, nil
	return r.Counts, ok
}

func (f *CellFleet) Want(what string, want starling.Counts) {
	f.T.Helper()
	if c, ok := f.Counts(); !ok || !control.SameCounts(c, want) {
		f.T.Errorf("%s: %+v (known: %t), want %+v", what, c, ok, want)
	}
}

// SpeakAs posts a cell's report with a given caller's identity.
func (f *CellFleet) SpeakAs(name string, r rpc.CellReport) error {
	_, err := ClientOf(f.Server, Node("us", name, starling.RoleMachine)).ReportCell(context.Background(), r)
	return err
}

// unsigned is a signed feed without a signature.
func unsigned() cell.Signer { return blankSigner{} }

type blankSigner struct{}

func (blankSigner) SignText(string, []byte) []byte { return []byte{0} }
func (blankSigner) Chain() [][]byte                { return nil }

// WithCells configures a server whose cells have at most the given number of machines.
func WithCells(most int) func(*server.Config) {
	return func(c *server.Config) {
		c.CellMax, c.FeedSigner = most, unsigned
		c.CellKey = func(cell string, epoch uint64) ([]byte, error) { return fmt.Appendf(nil, "%s/%d", cell, epoch), nil }
	}
}

// Fed publishes the bench's feed until the test ends.
func (b *Bench) Fed() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = b.Server.Fleet.Run(ctx) }) // it ends with ctx
	b.T.Cleanup(func() { cancel(); wg.Wait() })
}

// Register registers a machine with its own identity. It may be repeated.
func (b *Bench) Register(name string, change func(*rpc.RegisterRequest)) (rpc.Ticket, error) {
	req := rpc.RegisterRequest{Name: name, Zone: "a", Rack: "r1", Tags: map[string]string{"role": "web"}, Gossip: name + ":7473"}
	if change != nil {
		change(&req)
	}
	return ClientOf(b.Server, Node("us", name, starling.RoleMachine)).Register(b.T.Context(), req)
}

// Enlist registers machines m0, m1, and so on.
func (b *Bench) Enlist(n int) []rpc.Ticket {
	b.T.Helper()
	var out []rpc.Ticket
	for i := range n {
		t, err := b.Register(fmt.Sprintf("m%d", i), nil)
		if err != nil {
			b.T.Fatal(err)
		}
		out = append(out, t)
	}
	return out
}

func FeedOf(t *testing.T, r rpc.FeedResponse) rpc.Feed {
	t.Helper()
	var signed rpc.SignedFeed
	var feed rpc.Feed
	if err := errors.Join(json.Unmarshal(r.Signed, &signed), json.Unmarshal(signed.Payload, &feed)); err != nil {
		t.Fatalf("%s: %v", r.Signed, err)
	}
	return feed
}

// CellReport sends a cell's report from a machine, with the slots that are alive and the state of apps.
func (b *Bench) CellReport(term *replica.Term, relay, cell string, alive []int, apps ...rpc.CellApp) rpc.CellReportResponse {
	b.T.Helper()
	c, _ := b.FSM.View().Cell(cell)
	r := rpc.CellReport{Cell: cell, Version: c.Version, Relay: Node("us", relay, starling.RoleMachine), Gossip: relay + ":7473", Apps: apps}
	for _, slot := range alive {
		r.Alive.Set(slot)
	}
	res, _, err := term.State.CellReport(b.FSM.View(), r, b.Clock.Now())
	if err != nil {
		b.T.Fatal(err)
	}
	return res
}

// Ailing sends a cell's report in which some machines are unhealthy.
func (f *CellFleet) Ailing(relay int, machines []int, ill map[int]string) {
	f.T.Helper()
	g := f.Goal()
	tally := cell.NewTally("us")
	var nodes []starling.Node
	for _, i := range machines {
		nodes = append(nodes, Node("us", fmt.Sprintf("m%d", i), starling.RoleMachine))
	}
	tally.SetMembers(nodes)
	for _, i := range machines {
		r := starling.MachineReport{Node: fmt.Sprintf("m%d", i), App: "web", Generation: g.Generation, State: starling.MachineHealthy}
		if why := ill[i]; why != "" {
			r.State, r.Reason, r.Ailing = starling.MachineActivating, why, true
		}
		if _, err := tally.Record(r, f.Clock.Now()); err != nil {
			f.T.Fatal(err)
		}
	}
	app, _ := tally.Count(g, f.Clock.Now())
	f.CellReport(f.Term, fmt.Sprintf("m%d", relay), f.Tickets[relay].Cell, f.SlotsOf(machines...), app)
}
