package status_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// tellingMachines answers for machines that know where an artifact came from.
func tellingMachines(region string) func(context.Context, string, starling.Digest) ([]byte, error) {
	return func(_ context.Context, addr string, artifact starling.Digest) ([]byte, error) {
		name, _, _ := strings.Cut(addr, ".")
		switch name {
		case "m2":
			return nil, fmt.Errorf("blob: %w", starling.ErrNotFound)
		case "m3":
			return []byte(`{"node":"m1"}`), nil // speaks for another
		case "m4":
			return nil, errors.New("the stream broke")
		}
		return json.Marshal(starling.Account{Node: name, Region: "forged", Artifact: artifact, Chunks: len(region)})
	}
}

func TestWhyOfMachinesInTwoRegions(t *testing.T) {
	w := servertest.NewWire()
	us := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Regions = map[string][]string{"eu": {"s1.eu:7471"}}
		c.DialControl = w.Dialer(servertest.Identity(servertest.Node("us", "s1", starling.RoleServer)))
		c.Account = tellingMachines("us")
	}, append(servertest.MachineNodes("us", 6), servertest.Node("us", "c1", starling.RoleCache))...)
	t.Cleanup(us.Server.Replica.Transport.CloseIdleConnections)
	euNodes := append(servertest.MachineNodes("eu", 2), servertest.Node("eu", "far", starling.RoleMachine))
	eu := servertest.NewBench(t, "eu", func(c *server.Config) { c.Account = tellingMachines("european") }, euNodes...)
	eu.Elect()
	w.Serve(t, "s1.eu:7471", eu.Server.RPC())

	us.Members.Alive("m5", false)
	us.App("web", nil)
	us.Submit("d1", "web", us.Artifact("v1"), "eu", "us")
	us.Elect()
	for _, tt := range []struct {
		machine, region string
		from            string // region of the account; "": the error below
		err             error
		says            string
	}{
		{"far", "", "eu", nil, ""},
		{"far", "eu", "eu", nil, ""},
		{"m0", "us", "us", nil, ""},
		{"m0", "eu", "eu", nil, ""},
		{"m0", "", "", nil, "specify the region"},
		{"far", "us", "", starling.ErrNotFound, "no machine"},
		{"nobody", "", "", starling.ErrNotFound, "eu: "},
		{"m0", "asia", "", starling.ErrNotFound, "is not part of"},
		{"m2", "us", "", starling.ErrNotFound, "has no record of"},
		{"m3", "us", "", starling.ErrUnavailable, "invalid download statistics"},
		{"m4", "us", "", starling.ErrUnavailable, "the stream broke"},
		{"m5", "us", "", starling.ErrUnavailable, "is unreachable"},
		{"c1", "us", "", starling.ErrNotFound, "no machine"},
		{"s1", "eu", "", starling.ErrNotFound, "no machine"},
	} {
		y, err := us.Server.Status.Why(t.Context(), "d1", tt.machine, tt.region)
		switch {
		case tt.from != "":
			if err != nil || y.Account.Region != tt.from || y.Account.Node != tt.machine {
				t.Errorf("%s of %q: %+v, %v", tt.machine, tt.region, y, err)
			}
		case err == nil || !strings.Contains(err.Error(), tt.says) || tt.err != nil && !errors.Is(err, tt.err) || tt.err == nil && !starling.IsInvalid(err):
			t.Errorf("%s of %q: %v, want %v with %q", tt.machine, tt.region, err, tt.err, tt.says)
		}
	}
	if _, err := us.Server.Status.Why(t.Context(), "d9", "", ""); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("why of what is not there: %v", err)
	}
	us.App("other", nil)
	us.Submit("d2", "other", starling.Digest{})
	if _, err := us.Server.Status.Why(t.Context(), "d2", "m0", "us"); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("why of a machine before there is an artifact: %v", err)
	}
	if _, err := us.Server.Replica.Router.LeaderOf(t.Context(), "eu"); err != nil { // it answered a moment ago
		t.Fatal(err)
	}
	w.Cut("s1.eu:7471")
	if y, err := us.Server.Status.Why(t.Context(), "d1", "m0", ""); err != nil || y.Account.Region != "us" {
		t.Errorf("with eu away: %+v, %v", y, err)
	}
}

func TestWhyOfADeploymentUnderWay(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	term := servertest.ToStaging(t, b, nil)
	for _, r := range []starling.MachineReport{
		{Node: "m0", State: starling.MachineStaged, FetchMS: 900, Bound: starling.BoundCache, Bytes: starling.Bytes{CacheOut: 600, Peer: 400, PeerRack: 400}},
		{Node: "m1", State: starling.MachineFetching, FetchMS: 5000, Bound: starling.BoundPeerLink, Bytes: starling.Bytes{Peer: 300, PeerZone: 300}},
		{Node: "m2", State: starling.MachineFetching, FetchMS: -5, Bound: "\x1b[2J", Bytes: starling.Bytes{Peer: 1 << 60}},
	} {
		r.App = "web"
		b.Say(term, r)
	}
	b.Look(term)
	y, err := b.Server.Status.Why(t.Context(), "d1", "", "")
	if err != nil {
		t.Fatal(err)
	}
	if len(y.WaitsFor) != 1 || !strings.Contains(y.WaitsFor[0], "1 of 3 machines staged in us") {
		t.Errorf("waits for %q", y.WaitsFor)
	}
	if y.Bytes.CacheOut != 600 || y.Bytes.Peer != 700 || y.Bytes.PeerRack != 400 || y.Bytes.PeerZone != 300 {
		t.Errorf("bytes %+v", y.Bytes)
	}
	want := []starling.SlowMachine{
		{Node: "m1", Region: "us", FetchMS: 5000, Bound: starling.BoundPeerLink}, {Node: "m0", Region: "us", FetchMS: 900, Bound: starling.BoundCache},
	}
	if !slices.Equal(y.Machines.Slowest, want) {
		t.Errorf("slowest %+v", y.Machines.Slowest)
	}
	if len(y.Regions) != 1 || !y.Regions[0].Heard || y.Regions[0].Staged != 1 || y.Regions[0].Target != 3 || y.Regions[0].Bytes.Peer != 700 {
		t.Errorf("regions %+v", y.Regions)
	}
	b.Depose()
	b.Server.Replica.SetTerm(nil)
	if y, err := b.Server.Status.Why(t.Context(), "d1", "", ""); err != nil || len(y.WaitsFor) != 0 || y.Regions[0].Heard {
		t.Errorf("a follower says %+v, %v", y, err)
	}
}

// A liar is named to the operator: in the log, in the deployment, and still after its
// accusers have restarted.
func TestLiarsAreNamed(t *testing.T) {
	var log bytes.Buffer
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) },
		append(servertest.MachineNodes("us", 4), servertest.Node("us", "c1", starling.RoleCache))...)
	term := servertest.ToStaging(t, b, nil)
	lies := starling.Distrust{Node: "m3", Reason: "sent a chunk whose bytes do not match its digest\x1b[2J"}
	say := func(name string, state starling.MachineState, all ...starling.Distrust) {
		t.Helper()
		b.Say(term, starling.MachineReport{Node: name, App: "web", State: state, Distrusted: all})
		for _, r := range b.CellReports() {
			if _, err := servertest.ClientOf(b.Server, r.Relay).ReportCell(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
	}
	say("m1", starling.MachineFetching, lies, lies, starling.Distrust{Node: "\x1b[2J"})
	say("m0", starling.MachineFetching, lies, starling.Distrust{Node: "c1", Cache: true, Reason: "sent nonsense"})
	b.Look(term)
	y, err := b.Server.Status.Why(t.Context(), "d1", "", "")
	if err != nil {
		t.Fatal(err)
	}
	want := []starling.Accused{
		{Node: "m3", Region: "us", Reason: "sent a chunk whose bytes do not match its digest[2J", By: "m0", Accusers: 2},
		{Node: "c1", Region: "us", Cache: true, Reason: "sent nonsense", By: "m0", Accusers: 1},
	}
	if !slices.Equal(y.Machines.Distrusted, want) {
		t.Errorf("distrusted %+v", y.Machines.Distrusted)
	}
	if n := strings.Count(log.String(), "source=m3"); n != 1 || !strings.Contains(log.String(), "by=m1") || strings.Count(log.String(), "source=c1") != 1 {
		t.Errorf("m3 is named %d times: %s", n, log.String())
	}
	// The record keeps what a checkpoint has seen.
	b.Clock.Advance(2 * control.CheckpointEvery)
	b.Look(term)
	say("m0", starling.MachineStaged)
	say("m1", starling.MachineStaged)
	b.Look(term)
	if d, _ := b.Server.Replica.Deployment("d1"); !slices.Equal(d.Machines.Distrusted, want) {
		t.Errorf("after the accusers' restart: %+v", d.Machines.Distrusted)
	}
}
