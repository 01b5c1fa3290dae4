package control

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func withRegionHooks(h *starling.OnceHooks) func(*starling.App) {
	return func(a *starling.App) { a.Deploy.Hooks.Region = h }
}

// runReadyHooks settles, lets workers run those of a deployment's hooks that are ready, and settles again.
func (w *world) runReadyHooks(id string, failed bool) {
	w.t.Helper()
	w.settle()
	d := w.deployment(id)
	for _, h := range d.Hooks {
		if raftfsm.HookReady(d, &h) {
			leased := w.Must(raftfsm.TypeHookLease, raftfsm.HookLease{ID: id, Hook: h.Name(), Region: h.Region, Worker: "w1"}).Deployment
			w.Must(raftfsm.TypeHookEnd, raftfsm.HookEnd{ID: id, Hook: h.Name(), Lease: leased.Hook(h.Name()).Lease, Failed: failed})
		}
	}
	w.settle()
}

// runHooksToTheEnd runs a deployment's pre and post hooks, after which it must have succeeded.
func (w *world) runHooksToTheEnd(id string) *starling.Deployment {
	w.t.Helper()
	w.runReadyHooks(id, false)
	w.runReadyHooks(id, false)
	return w.wantPhase(id, starling.PhaseSucceeded)
}

// westMissesHooks returns a world in which west is still away, and has missed a release with a pre and a post hook.
func westMissesHooks(t *testing.T) (*world, *testRegion) {
	t.Helper()
	w, west := eastAndWest(t, 1, 1)
	w.release("web")
	w.app("web", withRegionHooks(&starling.OnceHooks{Pre: []string{"migrate"}, Post: []string{"warm"}}))
	w.loseContact(west)
	w.runHooksToTheEnd(w.deploy("web", skippingUnreachable))
	return w, west
}

// awaitCatchUp lets a region return, and returns the ID of its catch-up.
func (w *world) awaitCatchUp(r *testRegion) string {
	w.t.Helper()
	r.cutOff = false
	w.settle()
	for _, d := range w.view().ActiveOf("web") {
		if d.Order == starling.OrderCatchUp {
			return d.ID
		}
	}
	w.t.Fatal("there is no catch-up")
	return ""
}

func TestOneCatchUpBeginsWhenARegionReturns(t *testing.T) {
	w, west := westMissesHooks(t)
	wantBegun := func(when string, want int) {
		t.Helper()
		got := slices.DeleteFunc(w.leader.Decide(w.view(), w.Now), func(d Decision) bool { return d.Type != raftfsm.TypeCatchUpBegin })
		if len(got) != want {
			t.Errorf("%s the leader proposes %+v, want %d", when, got, want)
		}
	}
	wantBegun("while it is away", 0)
	w.exchange(west, w.testRegion)
	wantBegun("on its return", 1)
	w.awaitCatchUp(west)
	wantBegun("during the catch-up", 0)
}

func TestACatchUpRunsThePostHookAfterTheMachinesHaveSwitched(t *testing.T) {
	w, west := westMissesHooks(t)
	west.allMachines(keepsActivating)
	id := w.awaitCatchUp(west)
	w.wantWaits(id, starling.WaitHook)
	wantText(t, w.why(id), "Region west runs the hooks that it missed", "pre.region.west")
	w.runReadyHooks(id, false)
	w.wantWaits(id, starling.WaitMachines)
	west.allMachines(nil)
	w.settle()
	wantText(t, w.wantWaits(id, starling.WaitHook)[0].Subject, "post.region.west")
	w.runHooksToTheEnd(id)
}

func TestACatchUpIgnoresReportsOnEarlierGoals(t *testing.T) {
	w, west := westMissesHooks(t)
	west.withholdReports()
	id := w.awaitCatchUp(west)
	w.runReadyHooks(id, false)
	g, _ := w.view().Goal("web")
	switched := starling.Counts{Target: 1, Staged: 1, Due: 1, Healthy: 1}
	for _, r := range []starling.RegionReport{
		{Generation: w.deployment("d1").Generation, Revision: g.Revision, Counts: switched},
		{Generation: g.Generation, Revision: g.Revision - 1, Counts: switched},
	} {
		w.reportAsWest(r)
		w.settle()
		w.wantWaits(id, starling.WaitMachines)
	}
	w.reportAsWest(starling.RegionReport{Counts: switched})
	w.runHooksToTheEnd(id)
}

func TestACatchUpFailsWithTheRegionsMachines(t *testing.T) {
	w, west := westMissesHooks(t)
	west.allMachines(failsToActivate)
	id := w.awaitCatchUp(west)
	w.runReadyHooks(id, false)
	if n := w.wantPhase(id, starling.PhaseFailed).Machines; n.Target != 1 || n.Failed != 1 {
		t.Errorf("it records %+v", n)
	}
}

func TestARegionReportsThatItHasCaughtUpWhileALaterDeploymentWaits(t *testing.T) {
	w, west := westMissesHooks(t)
	w.runReadyHooks(w.awaitCatchUp(west), false)
	if r, ok := west.leader.ReportOn(west.view(), "web", w.Now); !ok || r.CaughtUp {
		t.Errorf("without a later deployment: %+v, %v", r, ok)
	}
	w.app("web", withStrategy(starling.Strategy{Approval: true}))
	w.reach(w.deploy("web"), starling.PhaseAwaitingApproval)
	if r, _ := west.leader.ReportOn(west.view(), "web", w.Now); !r.CaughtUp {
		t.Errorf("with one: %+v", r)
	}
}

func TestARestartWaitsForAMissedPreHookUntilThatFails(t *testing.T) {
	w, west := westMissesHooks(t)
	catchUp := w.awaitCatchUp(west)
	id := w.orderWeb(starling.OrderRestart)
	w.settle()
	if got := starling.FindWait(w.waits(id), starling.WaitHook); got.Region != "west" {
		t.Errorf("it waits for %+v", w.waits(id))
	}
	w.runReadyHooks(catchUp, true)
	wantRegionNames(t, "held", w.wantPhase(id, starling.PhaseSucceeded).HeldRegions, "west")
	wantText(t, strings.Join(w.webStatus().Census.Problems, "\n"), "west: the missed hook pre.region.west has failed")
	wantRegionNames(t, "skipped by the next deployment", w.runHooksToTheEnd(w.deploy("web")).SkippedRegions)
}
