package control

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// eastAndWest returns a world of two regions, and the second of them.
func eastAndWest(t *testing.T, eastMachines, westMachines int) (*world, *testRegion) {
	t.Helper()
	w := newWorld(t, eastMachines)
	return w, w.addRegion("west", westMachines)
}

// loseContact cuts a region off until it counts as unreachable.
func (w *world) loseContact(r *testRegion) {
	w.t.Helper()
	w.settle()
	r.cutOff = true
	w.advance(10 * time.Second)
}

// withholdReports makes a region send its mirror batches, but no reports.
func (r *testRegion) withholdReports() { r.leader.Conf.Settled = r.Now.Add(24 * time.Hour) }

// reportAsWest gives the home a report of the region west. It is about the present goal of web unless it names a generation.
func (w *world) reportAsWest(r starling.RegionReport) {
	w.t.Helper()
	r.Region, r.App = "west", "web"
	if g, ok := w.view().Goal("web"); ok && r.Generation.IsZero() {
		r.Generation, r.Revision = g.Generation, g.Revision
	}
	w.check(w.leader.RegionReports(w.view(), []starling.RegionReport{r}, w.Now))
}

func (w *world) takeOverRegion(name string) {
	w.Must(raftfsm.TypeTakeover, raftfsm.Takeover{From: name, Epoch: w.view().NextEpoch(name)})
}

func (w *world) orderWeb(o starling.Order) string {
	return w.submit(raftfsm.Submit{App: "web", Order: o})
}

func onlyInEast(a *starling.App) { a.Deploy.Targets = "region == east" }

func withRegionGate(g starling.Gate) func(*starling.App) {
	return func(a *starling.App) { a.Deploy.Strategy.Gate = g }
}

func skippingUnreachable(s *raftfsm.Submit) { s.SkipUnreachable = true }

func wantRegionNames(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestWhichDeploymentsSkipAnUnreachableRegion(t *testing.T) {
	released := func(w *world) { w.release("web") }
	deploy := func(w *world) string { return w.deploy("web") }
	deploySkipping := func(w *world) string { return w.deploy("web", skippingUnreachable) }
	for name, c := range map[string]struct {
		empty   string // the region that has no machine
		before  func(*world)
		submit  func(*world) string
		skipped bool
	}{
		"not an ordinary one":                     {before: released, submit: deploy},
		"one that asks for it":                    {before: released, submit: deploySkipping, skipped: true},
		"not if no machine would remain":          {empty: "east", before: released, submit: deploySkipping},
		"an app's first":                          {before: func(*world) {}, submit: deploy, skipped: true},
		"if the last release had no target there": {empty: "west", before: released, submit: deploy, skipped: true},
		"if the last release excluded the region": {
			before: func(w *world) { w.app("web", onlyInEast); w.release("web"); w.app("web") }, submit: deploy, skipped: true,
		},
		"if a queued one asks for it": {
			before: released, submit: func(w *world) string { id := deploy(w); w.settle(); deploySkipping(w); return id }, skipped: true,
		},
		"a restart": {before: released, submit: func(w *world) string { return w.orderWeb(starling.OrderRestart) }, skipped: true},
		"not a rollback that has gone through the queue": {
			before: func(w *world) { released(w); released(w) },
			submit: func(w *world) string {
				return w.submit(raftfsm.Submit{App: "web", Rollback: true, SkipUnreachable: true})
			},
		},
		"not one that needs a build, until it has its goal": {
			before: func(*world) {},
			submit: func(w *world) string { return w.lease(w.submit(raftfsm.Submit{App: "web", SkipUnreachable: true})).ID },
		},
	} {
		t.Run(name, func(t *testing.T) {
			machines := map[string]int{"east": 1, "west": 1}
			machines[c.empty] = 0
			w, west := eastAndWest(t, machines["east"], machines["west"])
			c.before(w)
			w.loseContact(west)
			id := c.submit(w)
			w.settle()
			if d := w.deployment(id); slices.Contains(d.SkippedRegions, "west") != c.skipped || d.Phase.Terminal() != c.skipped {
				t.Errorf("it is %s and skips %q", d.Phase, d.SkippedRegions)
			}
		})
	}
}

func TestARegionIsUnreachableAfterTenSecondsOfSilence(t *testing.T) {
	for name, lastSign := range map[string]func(*world, *testRegion){
		"since its last mirror batch": func(w *world, west *testRegion) { w.exchange(west, w.testRegion) },
		"since its last report": func(w *world, _ *testRegion) {
			w.reportAsWest(starling.RegionReport{Counts: starling.Counts{Target: 1}})
		},
		"since the election": func(w *world, _ *testRegion) { w.elect(w.testRegion) },
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			west.cutOff = true
			id := w.deploy("web", skippingUnreachable)
			w.advance(5 * time.Second)
			lastSign(w, west)
			w.advance(10*time.Second - 1)
			w.wantPhase(id, starling.PhaseReplicating)
			w.advance(1)
			wantRegionNames(t, "skipped", w.wantPhase(id, starling.PhaseSucceeded).SkippedRegions, "west")
		})
	}
}

func TestOldTargetsOfAnUnreachableRegionDoNotJustifySkipping(t *testing.T) {
	w, west := eastAndWest(t, 0, 1)
	west.onCache = holdsOneChunk
	id := w.deploy("web", skippingUnreachable)
	w.loseContact(west)
	wantRegionNames(t, "skipped", w.wantPhase(id, starling.PhaseReplicating).SkippedRegions)
}

func TestRegionsThatAreGoneAreSkippedAtOnce(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"taken over": func(w *world) { w.takeOverRegion("west") },
		"removed":    func(w *world) { w.Must(raftfsm.TypeRegionRemove, raftfsm.RegionRemove{Name: "west"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			west.cutOff = true
			id := w.deploy("web")
			w.settle()
			lose(w)
			w.settle()
			wantRegionNames(t, "skipped", w.wantPhase(id, starling.PhaseSucceeded).SkippedRegions, "west")
		})
	}
}

func TestStopsAndRollbacksEndWithoutAnUnreachableRegion(t *testing.T) {
	for name, c := range map[string]struct {
		submit  raftfsm.Submit
		hooks   *starling.OnceHooks
		skipped []string
	}{
		"a stop":                       {submit: raftfsm.Submit{App: "web", Order: starling.OrderStop, SkipUnreachable: true}},
		"a rollback":                   {submit: raftfsm.Submit{App: "web", Rollback: true, Preempt: true, SkipUnreachable: true}},
		"a rollback with a hook there": {raftfsm.Submit{App: "web", Rollback: true, Preempt: true}, &starling.OnceHooks{Post: []string{"warm"}}, []string{"west"}},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			w.app("web", withRegionHooks(c.hooks))
			w.runHooksToTheEnd(w.deploy("web"))
			w.runHooksToTheEnd(w.deploy("web"))
			w.loseContact(west)
			d := w.runHooksToTheEnd(w.submit(c.submit))
			wantRegionNames(t, "skipped", d.SkippedRegions, c.skipped...)
			wantRegionNames(t, "unreachable", d.UnreachableRegions, "west")
		})
	}
}

func TestAQueuedStopCancelsADeploymentThatWaitsForAnUnreachableRegion(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	w.release("web")
	w.loseContact(west)
	id := w.deploy("web")
	w.settle()
	w.reach(w.orderWeb(starling.OrderStop), starling.PhaseSucceeded)
	if d := w.wantPhase(id, starling.PhaseCancelled); d.Cause != starling.CausePreempted {
		t.Errorf("the cause is %q", d.Cause)
	}
}

func TestAnEmptyRegionGetsTenSecondsForTheArtifact(t *testing.T) {
	w, west := eastAndWest(t, 1, 0)
	west.onCache = holdsOneChunk
	id := w.deploy("web")
	w.advance(10*time.Second - 1)
	w.wantPhase(id, starling.PhaseReplicating)
	w.advance(1)
	wantRegionNames(t, "skipped", w.wantPhase(id, starling.PhaseSucceeded).SkippedRegions, "west")
}

func TestAReleaseRecordsTheRegionsWithoutMachines(t *testing.T) {
	w, _ := eastAndWest(t, 1, 0)
	w.release("web")
	rel, _ := w.view().Release("web")
	wantRegionNames(t, "empty", rel.EmptyRegions, "west")
}

func TestALateRegionIsSkippedOnlyIfItIsEmptyAndOthersCanProceed(t *testing.T) {
	for name, c := range map[string]struct {
		west     starling.Counts
		noTarget bool // in east
		eastLate bool
		skipped  []string
	}{
		"it is empty":                      {skipped: []string{"west"}},
		"no other region has a target":     {noTarget: true},
		"a region with targets is late":    {eastLate: true},
		"it has a target":                  {west: starling.Counts{Target: 1}},
		"it also has an absent one":        {west: starling.Counts{Target: 1, Absent: 1}},
		"it also has a leaving one":        {west: starling.Counts{Target: 1, Leaving: starling.Leaving{Target: 1}}},
		"it also has an absent former one": {west: starling.Counts{Target: 1, AbsentLeaving: 1}},
		"it also has a cordoned one":       {west: starling.Counts{Target: 1, Cordoned: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 0)
			west.withholdReports()
			if c.noTarget {
				w.app("web", func(a *starling.App) { a.Deploy.Targets = "role == db" })
			}
			if c.eastLate {
				w.onCache = holdsOneChunk
			}
			id := w.deploy("web")
			w.advance(10 * time.Second)
			w.reportAsWest(starling.RegionReport{Counts: c.west})
			w.settle()
			wantRegionNames(t, "skipped", w.deployment(id).SkippedRegions, c.skipped...)
		})
	}
}

func TestTheHomeIsNeverSkipped(t *testing.T) {
	w, _ := eastAndWest(t, 0, 1)
	w.onCache = holdsOneChunk
	w.deploy("web")
	w.advance(10 * time.Second)
	for _, d := range w.leader.Decide(w.view(), w.Now) {
		if d.Type == raftfsm.TypeRegionSkip {
			t.Errorf("the leader proposes %+v", d)
		}
	}
}

func TestASkippedRegionRejoinsADeploymentButNoRestart(t *testing.T) {
	for name, c := range map[string]struct {
		submit  func(*world) string
		skipped []string
	}{
		"deployment": {submit: func(w *world) string { return w.deploy("web", skippingUnreachable) }},
		"restart":    {func(w *world) string { return w.orderWeb(starling.OrderRestart) }, []string{"west"}},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			w.release("web")
			w.loseContact(west)
			w.allMachines(keepsActivating)
			id := c.submit(w)
			w.settle()
			wantRegionNames(t, "skipped while it is away", w.deployment(id).SkippedRegions, "west")
			west.cutOff = false
			w.settle()
			w.allMachines(nil)
			w.settle()
			wantRegionNames(t, "skipped at the end", w.wantPhase(id, starling.PhaseSucceeded).SkippedRegions, c.skipped...)
		})
	}
}

// Within its first ten seconds a leader calls no region unreachable, but a rollout could end without one.
func TestANewLeaderNamesRegionsThatARolloutHasNotReached(t *testing.T) {
	for name, c := range map[string]struct {
		gate   starling.Gate
		placed bool // in west
		after  func(*world, *testRegion)
		want   []string
	}{
		"it is silent":                {gate: starling.GateEach, want: []string{"west"}},
		"it holds the artifact":       {gate: starling.GateEach, placed: true},
		"the rollout has not started": {gate: starling.GateAllRegions},
		"it has reported":             {gate: starling.GateEach, after: func(w *world, _ *testRegion) { w.reportAsWest(starling.RegionReport{}) }},
		"it has sent a mirror batch":  {gate: starling.GateEach, after: func(w *world, west *testRegion) { w.exchange(west, w.testRegion) }},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			w.app("web", withRegionGate(c.gate))
			w.allMachines(keepsActivating)
			west.cutOff = !c.placed
			id := w.deploy("web")
			w.settle()
			if w.elect(w.testRegion); c.after != nil {
				c.after(w, west)
			}
			wantRegionNames(t, "unreachable", w.leader.Live(w.view(), w.deployment(id), w.Now).UnreachableRegions, c.want...)
		})
	}
}

func TestALeavingRegionIsAwaitedForTenSeconds(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*world, *testRegion)
		cutOff bool // once the deployment waits
		phase  starling.Phase
	}{
		"after its last report":     {func(_ *world, west *testRegion) { west.allMachines(keepsActivating) }, true, starling.PhaseRollingOut},
		"after the phase has begun": {func(_ *world, west *testRegion) { west.withholdReports() }, false, starling.PhaseStaging},
		"after an election":         {func(w *world, west *testRegion) { w.loseContact(west); w.elect(w.testRegion) }, true, starling.PhaseStaging},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			w.release("web")
			w.app("web", onlyInEast)
			c.before(w, west)
			id := w.deploy("web")
			w.settle()
			west.cutOff = c.cutOff
			w.advance(10*time.Second - 1)
			w.wantPhase(id, c.phase)
			if w.advance(1); w.deployment(id).Phase == c.phase {
				t.Errorf("it still waits for %+v", w.waits(id))
			}
		})
	}
}

func TestAStopAwaitsTheFirstReportOfAReachableRegion(t *testing.T) {
	for i, name := range []string{"the home", "another region"} {
		t.Run(name, func(t *testing.T) {
			w, _ := eastAndWest(t, 1, 1)
			w.release("web")
			w.regions[i].withholdReports()
			id := w.orderWeb(starling.OrderStop)
			w.advance(10*time.Second - 1)
			w.wantPhase(id, starling.PhaseRollingOut)
			w.advance(1)
			w.wantPhase(id, starling.PhaseSucceeded)
		})
	}
}

func TestAnUnreachableLeavingRegionIsNotAwaited(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	w.release("web")
	w.loseContact(west)
	w.app("web", onlyInEast)
	id := w.deploy("web")
	w.settle()
	wantRegionNames(t, "unreachable", w.wantPhase(id, starling.PhaseSucceeded).UnreachableRegions, "west")
}

func TestWhySuggestsSkippingOnlyWhereItHelps(t *testing.T) {
	const deployAgain, nothing = "without west, deploy again with `--skip-unreachable`", "!--skip-unreachable"
	build := raftfsm.Submit{SHA: strings.Repeat("a", 40), BuildOnly: &starling.BuildOnly{}}
	for name, c := range map[string]struct {
		submit            raftfsm.Submit
		gate              starling.Gate
		placed, reachable bool // west
		noHomeTarget      bool
		want              string
	}{
		"the gate waits for the region":   {want: deployAgain},
		"the region is reachable":         {reachable: true, want: nothing},
		"no other region has a target":    {noHomeTarget: true, want: nothing},
		"the gate has opened without it":  {gate: starling.GateEach, want: nothing},
		"the rollout has reached it":      {gate: starling.GateEach, placed: true, want: deployAgain},
		"a restart skips it anyway":       {submit: raftfsm.Submit{Order: starling.OrderRestart}, placed: true, want: nothing},
		"a build":                         {submit: build, want: "without west, build again with `--skip-unreachable`"},
		"a build with a reachable region": {submit: build, reachable: true, want: nothing},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			if w.app("web", withRegionGate(c.gate)); c.noHomeTarget {
				w.app("web", func(a *starling.App) { a.Deploy.Targets = "name == west-1" })
			}
			w.release("web")
			if w.allMachines(keepsActivating); !c.placed {
				west.onCache = holdsOneChunk
			}
			c.submit.App = "web"
			id := w.submit(c.submit)
			w.reach(id, starling.PhaseReplicating)
			if w.settle(); !c.reachable {
				w.skip(10 * time.Second)
			}
			wantText(t, w.why(id), c.want)
		})
	}
}

func TestHomesOfExcludingAppsAreListedOnce(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	w.release("everywhere")
	w.app("cancelled", onlyInEast)
	id := w.deploy("cancelled")
	w.reach(id, starling.PhaseStaging)
	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
	w.settle()
	wantRegionNames(t, "without a release that excludes it", HomesOfExcludingApps(west.view()))
	for _, app := range []string{"api", "web"} {
		w.app(app, onlyInEast)
		w.release(app)
	}
	w.settle()
	wantRegionNames(t, "with two", HomesOfExcludingApps(west.view()), "east")
}
