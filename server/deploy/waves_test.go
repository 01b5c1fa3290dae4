package deploy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// waveFleet is two regions with machines in three zones, stepped by hand. The first is the home.
type waveFleet struct {
	*servertest.Bench
	regions  []*servertest.Bench
	unplaced *servertest.Bench     // whose caches lack the artifact
	outcome  starling.MachineState // of a machine that switches
	switched []starling.Node       // live machines, as of the last step
}

func newWaveFleet(t *testing.T, us, eu int, strategy starling.Strategy) *waveFleet {
	f := &waveFleet{outcome: starling.MachineHealthy}
	for i, region := range []string{"us", "eu"} {
		nodes := servertest.MachineNodes(region, []int{us, eu}[i])
		for j := range nodes {
			nodes[j].Name, nodes[j].Zone = region+nodes[j].Name, fmt.Sprint("z", j%3)
		}
		b := servertest.NewBench(t, region, nil, append(nodes, servertest.Node(region, "c1", starling.RoleCache))...)
		b.Look(b.Elect())
		f.regions = append(f.regions, b)
	}
	f.Bench = f.regions[0]
	strategy.Bake = starling.Duration(15 * time.Second)
	f.App("web", func(a *starling.App) { a.Deploy.Strategy = strategy })
	f.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "web", Artifact: f.Artifact("v1"), Regions: []string{"eu", "us"}, ExactWaves: true})
	return f
}

// pass runs both regions for some seconds.
func (f *waveFleet) pass(seconds int) {
	eu := f.regions[1]
	for range seconds {
		f.switched = nil
		if m := f.FSM.View().ChangedSince("us", eu.FSM.View().MirrorIndex("us")); len(m.Goals) > 0 {
			eu.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: m})
		}
		f.step(eu)
		reports := eu.Server.Replica.LeaderTerm().State.ReportsFor(eu.FSM.View(), "us", eu.Clock.Now())
		if err := f.Server.Replica.LeaderTerm().State.RegionReports(f.FSM.View(), reports, f.Clock.Now()); err != nil {
			f.T.Fatal(err)
		}
		f.step(f.Bench)
	}
}

func (f *waveFleet) step(b *servertest.Bench) {
	b.Clock.Advance(time.Second)
	term := b.Server.Replica.LeaderTerm()
	for _, g := range starling.GoalsIn(b.FSM.View().Goals(), b.FSM.View().Region()) {
		if b != f.unplaced {
			b.Place(term, g.Artifact)
		}
		var reports []starling.MachineReport
		for _, n := range b.Members.Members() {
			if !n.Alive || !n.Has(starling.RoleMachine) {
				continue
			}
			r := starling.MachineReport{Node: n.Name, App: "web", State: starling.MachineStaged, Leaving: g.Stopped()}
			if g.Selects(&n, r.Leaving) {
				r.State, f.switched = f.outcome, append(f.switched, n)
			}
			reports = append(reports, r)
		}
		b.Say(term, reports...)
	}
	b.Look(term)
}

func (f *waveFleet) want(wave, machines int) {
	f.T.Helper()
	if d := f.Deployment("d1"); d.Phase != starling.PhaseRollingOut || d.Wave != wave || len(f.switched) != machines {
		f.T.Fatalf("%s (%s) in step %d with %d machines, want step %d with %d", d.Phase, d.Reason, d.Wave, len(f.switched), wave, machines)
	}
}

func (f *waveFleet) kill(machines []starling.Node) {
	for _, n := range machines {
		for _, b := range f.regions {
			b.Members.Alive(n.Name, false)
		}
	}
}

func TestWaveSizesAcrossRegions(t *testing.T) {
	for _, c := range []struct {
		us, eu        int
		waves         string
		first, second int
	}{{3, 0, "10% 50%", 1, 2}, {2, 1, "1 2", 1, 2}, {70, 30, "6 7%", 6, 7}, {9, 9, "5 10%", 5, 5}, {1, 1, "1% 9", 1, 2}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			f := newWaveFleet(t, c.us, c.eu, starling.Strategy{Waves: strings.Fields(c.waves + " 100%")})
			f.pass(12)
			f.want(0, c.first)
			zones := map[string]bool{}
			for _, n := range f.switched {
				zones[n.Region+n.Zone] = true
			}
			if len(zones) != c.first {
				t.Errorf("%d machines share the zones %v", c.first, zones)
			}
			f.pass(18)
			if c.second > c.first { // otherwise the wave does not bake
				f.want(1, c.second)
			}
			f.pass(18)
			d := f.Deployment("d1")
			servertest.WantPhase(t, d, starling.PhaseSucceeded)
			if !slices.Equal(d.PassedWaves, []starling.PassedWave{{Wave: 0, Healthy: c.first}, {Wave: 1, Healthy: c.second}}) {
				t.Errorf("passed waves: %v", d.PassedWaves)
			}
		})
	}
}

func TestWaveReplacesADeadCanary(t *testing.T) {
	for _, machines := range []int{2, 9} {
		f := newWaveFleet(t, machines, machines, starling.Strategy{Waves: []string{"1", "100%"}})
		f.pass(12)
		f.want(0, 1)
		f.kill(f.switched)
		f.pass(1)
		f.Depose()
		f.Elect()
		for range 3 * int(rpc.SuspectGrace/time.Second) {
			if f.pass(1); len(f.switched) > 0 {
				break
			}
		}
		f.pass(13) // the replacement bakes in full
		f.want(0, 1)
		f.pass(10)
		servertest.WantPhase(t, f.Deployment("d1"), starling.PhaseSucceeded)
	}
}

func TestWaveOfFailedMachinesDoesNotPass(t *testing.T) {
	for _, allowed := range []string{"1", "100%"} {
		f := newWaveFleet(t, 6, 6, starling.Strategy{Waves: []string{"1", "100%"}, Regions: [][]string{{"eu"}}, MaxFailed: allowed})
		f.outcome = starling.MachineFailed
		f.pass(30)
		d := f.Deployment("d1")
		servertest.WantPhase(t, d, starling.PhaseFailed)
		if want := map[string]int{"1": 2, "100%": 6}[allowed]; d.Wave != 0 || len(f.switched) != want {
			t.Errorf("max_failed %s: ended in step %d on %d machines, want %d", allowed, d.Wave, len(f.switched), want)
		}
	}
}

func TestWaveWaitsWhileItsRegionHasNoLiveMachine(t *testing.T) {
	f := newWaveFleet(t, 2, 2, starling.Strategy{Waves: []string{"1", "100%"}, Regions: [][]string{{"eu"}}})
	f.kill([]starling.Node{{Name: "eum0"}, {Name: "eum1"}})
	f.pass(90)
	f.want(0, 0)
	if d, _ := f.Server.Replica.Deployment("d1"); !slices.Contains(d.WaitsFor, "wave 1 of 2 in eu has no live, healthy machine") {
		t.Errorf("waits for %q", d.WaitsFor)
	}
	f.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d1", Paused: true})
	f.regions[1].Members.Alive("eum1", true)
	f.pass(4)
	f.want(0, 0)
	f.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d1"})
	f.pass(4)
	f.want(0, 1)
}

func TestWaveWaitsForTheArtifactInItsOnlyRegion(t *testing.T) {
	f := newWaveFleet(t, 3, 3, starling.Strategy{Waves: []string{"1", "100%"}, Regions: [][]string{{"eu"}}, Gate: starling.GateEach})
	f.unplaced = f.regions[1]
	f.pass(40)
	f.want(0, 0)
	f.unplaced = nil
	f.pass(8)
	f.want(0, 1)
}

func TestWaveOfAStopHasItsSize(t *testing.T) {
	f := newWaveFleet(t, 5, 5, starling.Strategy{Waves: []string{"30%", "100%"}})
	f.pass(30)
	f.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d2", App: "web", Order: starling.OrderStop, Regions: []string{"eu", "us"}, ExactWaves: true})
	if f.pass(12); len(f.switched) != 3 {
		t.Errorf("stopped on %d of 10 machines", len(f.switched))
	}
	f.pass(18)
	servertest.WantPhase(t, f.Deployment("d2"), starling.PhaseSucceeded)
}
