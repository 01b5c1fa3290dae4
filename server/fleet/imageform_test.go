package fleet_test

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestImagesAreSplitOnlyIfNoNodeMayRunThePreviousRelease(t *testing.T) {
	type region struct {
		worker   string
		machines []string // the versions of those that are present, of two
		servers  int
		away     bool // the worker, or another region
		other    bool // region
	}
	const old, current = "0.7.0", "0.8.0-dev.1"
	both := []string{current, current}
	for name, c := range map[string]struct {
		region
		first, later string // the obstacle before and after images were first split
	}{
		"upgraded":           {region{worker: current, machines: both}, "", ""},
		"old worker":         {region{worker: old, machines: both}, "worker w1 runs 0.7.0", "worker w1 runs 0.7.0"},
		"absent old worker":  {region{worker: old, machines: both, away: true}, "worker w1 runs 0.7.0", ""},
		"unknown worker":     {region{machines: both}, "worker w1 is not known", ""},
		"old machine":        {region{worker: current, machines: []string{current, old}}, "0.7.0 runs on 1 machine", "0.7.0 runs on 1 machine"},
		"absent machine":     {region{worker: current, machines: both[:1]}, "is absent", ""},
		"unknown machine":    {region{worker: current, machines: []string{current, ""}}, "1 machine is not known", ""},
		"old server":         {region{worker: current, machines: both, servers: raftfsm.MinLevel}, "server s1", ""},
		"unreachable region": {region{worker: current, machines: both, other: true}, "region eu has not confirmed", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(cfg *server.Config) {
				if cfg.Versions = func() map[string]string { return map[string]string{"w1": c.worker} }; c.other {
					cfg.Regions = map[string][]string{"eu": {servertest.Node("eu", "s1").Addr}}
				}
			}, append(servertest.MachineNodes("us", 2), servertest.Node("us", "w1", starling.RoleWorker))...)
			term := b.Elect()
			b.Look(term)
			b.Look(term)
			b.Members.Alive("w1", !c.away)
			b.Clock.Advance(2 * rpc.CellSilentAfter)
			for _, r := range b.CellReports() {
				r.Alive, r.Versions = nil, map[string]int{}
				for slot, version := range c.machines {
					if r.Alive.Set(slot); version != "" {
						r.Versions[version]++
					}
				}
				if _, _, err := term.State.CellReport(b.FSM.View(), r, term.Now()); err != nil {
					t.Fatal(err)
				}
			}
			want := func(obstacle string) {
				t.Helper()
				if got := b.Server.Fleet.ImageForm(t.Context(), term); got.Split != (obstacle == "") || !strings.Contains(got.Obstacle, obstacle) {
					t.Errorf("got %+v, want %q", got, obstacle)
				}
			}
			b.Raft.Speaks = c.servers
			want(c.first)
			if v := b.FSM.View(); v.SplitsImages() != (c.first == "") || (v.Level() == raftfsm.LevelSplitImages) != v.SplitsImages() {
				t.Errorf("recorded: %t, at level %d", v.SplitsImages(), v.Level())
			}
			b.Raft.Speaks = 0
			b.Must(raftfsm.TypeSplitImages, raftfsm.SplitImages{})
			want(c.later)
		})
	}
}
