package control

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (w *world) wantMachineWait(id, text string, done, total int) {
	w.t.Helper()
	if got := w.wantWaits(id, starling.WaitMachines)[0]; got.Text != text || got.Done != done || got.Total != total || got.Region != "east" {
		w.t.Errorf("want %q with %d of %d: %+v", text, done, total, got)
	}
}

func failsAtOnce(_ *starling.Goal, r *starling.MachineReport) {
	r.State, r.Reason = starling.MachineFailed, "no space"
}

func TestWaitsCountTheMachinesOfUnfinishedRegions(t *testing.T) {
	w := newWorld(t, 4)
	west := w.addRegion("west", 2)
	w.app("web", withMaxFailed("2"))
	w.machines[0].onReport, w.machines[1].onReport, west.machines[0].onReport = keepsFetching, failsAtOnce, failsAtOnce
	w.machines[2].onReport = func(_ *starling.Goal, r *starling.MachineReport) { r.FetchMS, r.Bound = 2000, starling.BoundDisk }
	id := w.deploy("web")
	w.settle()
	w.wantMachineWait(id, "2 of 4 machines staged in east, 1 failed", 2, 4)
	wantText(t, w.why(id), "Slowest to fetch: east-3 (2s, bound by its disk)", "Failed: east-2: no space", "!absent", "!Broken")
	var why starling.Why
	w.leader.Explain(w.view(), w.deployment(id), &why, w.Now)
	wantText(t, strings.Join(why.Brief, " "), "Failed:", "!Slowest")

	w.machines[0].onReport = func(g *starling.Goal, r *starling.MachineReport) {
		keepsActivating(g, r)
		r.Remark = starling.Remark{Cause: starling.CauseStarting, Text: "port closed"}
	}
	w.machines[2].onReport = onceSwitched(turnsUnhealthy)
	w.settle()
	w.wantMachineWait(id, "2 of 4 machines of wave 1 healthy in east, 1 failed, 1 no longer healthy (east-3: status 500)", 2, 4)
	wantText(t, w.waits(id)[0].Detail, "east-1: port closed")
	wantText(t, w.why(id), "!Slowest")
}

func TestWaitsCountMachinesThatLeave(t *testing.T) {
	w := newWorld(t, 3)
	west := w.addRegion("west", 2)
	w.release("web")
	w.machines[1].onReport, west.machines[0].onReport = keepsActivating, failsToActivate
	id := w.rollOutWeb(withMaxFailed("1"), func(a *starling.App) { a.Deploy.Targets = "name == east-1" })
	w.wantMachineWait(id, "stopped on 1 of 2 machines in east that it no longer targets", 1, 2)
	wantText(t, w.why(id), "Stopped on 1", "Waiting for east-2.", "!Failed")
}

func TestWaitsNameASilentRegion(t *testing.T) {
	w := newWorld(t, 1)
	west := w.addRegion("west", 2)
	west.machines[1].Alive = false
	w.advance(time.Minute)
	id := w.deploy("web")
	w.reach(id, starling.PhaseRollingOut)
	west.cutOff = true
	w.advance(10*time.Second - time.Millisecond)
	wantText(t, w.wantWaits(id, starling.WaitRegion)[0].Text, "west has not reported on the current wave")
	wantText(t, w.why(id), "1 more are absent", "!silent")
	w.advance(time.Millisecond)
	wantText(t, w.why(id), "silent for 10s")
	w.elect(w.testRegion)
	w.settle()
	wantText(t, w.why(id), "Region west has not reported on its machines", "!silent")
}

func TestWaitsOmitRegionsWhoseTurnHasNotCome(t *testing.T) {
	w := newWorld(t, 1)
	west := w.addRegion("west", 1)
	w.allMachines(keepsActivating)
	w.app("web", withEastFirst)
	id := w.deploy("web")
	w.reach(id, starling.PhaseRollingOut)
	west.cutOff = true
	w.settle()
	w.wantMachineWait(id, "0 of 1 machine of wave 1 healthy in east", 0, 1)
}

func TestWaitsOmitRegionsThatTheGateHasPassed(t *testing.T) {
	w := newWorld(t, 1)
	west := w.addRegion("west", 1)
	west.onCache = holdsOneChunk
	west.allMachines(keepsFetching)
	w.allMachines(keepsFetching)
	w.app("web", withStrategy(starling.Strategy{Gate: starling.GateEach}))
	id := w.deploy("web")
	w.settle()
	w.wantMachineWait(id, "0 of 1 machine staged in east", 0, 1)
}

func TestARolloutFailsIfNoMachineRunsTheRelease(t *testing.T) {
	for _, waves := range [][]string{{"100%"}, {"1", "100%"}} {
		w := newWorld(t, 4)
		w.allMachines(failsToActivate)
		d := w.wantPhase(w.rollOutWeb(withStrategy(starling.Strategy{MaxFailed: "100%", Waves: waves})), starling.PhaseFailed)
		if wantText(t, d.Reason, "4 of 4 machines failed", "none runs it"); d.Wave != 0 {
			t.Errorf("it has reached wave %d", d.Wave)
		}
	}
}

func TestARolloutFailsWithoutProgress(t *testing.T) {
	w := newWorld(t, 1)
	w.allMachines(keepsActivating)
	id := w.rollOutWeb(withStrategy(starling.Strategy{ProgressDeadline: starling.Duration(time.Minute)}))
	w.advance(time.Minute)
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "no machine made progress for 1m")
}

func TestAFailingRollbackEndsAtOnceIfItsResultIsKnown(t *testing.T) {
	for name, c := range map[string]struct {
		automatic bool
		others    [2]behaviour // beside a machine that fails
	}{
		"all have failed":     {true, [2]behaviour{failsToActivate, failsToActivate}},
		"one is healthy":      {true, [2]behaviour{nil, keepsActivating}},
		"a person's rollback": {false, [2]behaviour{keepsActivating, keepsActivating}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedWorld(t, 3)
			w.crashed = "d2"
			if w.serve(1); c.automatic {
				w.submitDueRevert()
			} else {
				w.submit(raftfsm.Submit{App: "web", Rollback: true})
			}
			w.machines[0].onReport, w.machines[1].onReport, w.machines[2].onReport = failsToActivate, c.others[0], c.others[1]
			w.settle()
			w.wantPhase("d3", starling.PhaseFailed)
		})
	}
}

func TestMachinesAreAwaitedOnlyForTheWorkOfThePhase(t *testing.T) {
	l := newLook(t, starling.Counts{Target: 2, Due: 1, Leaving: starling.Leaving{Due: 1}}).reports(func(r *Report) { r.Ailing = &starling.Ailing{Machines: 1} })
	wantEqual(t, "rolling out", said(l.now().machinesSettled()), "0 of 1 machine of wave 1 healthy in east, 1 no longer healthy")
	l.Dep.Regions[0].Placed = false
	wantText(t, said(l.now().machinesSettled()), "healthy in east")
	l.reports(func(r *Report) { r.Counts.Staged = 2 })
	l.Dep.Phase, l.goal = starling.PhaseStaging, nil
	wantEqual(t, "staged, without a goal", said(l.now().machinesStaged()), "its machines have not settled yet")
	clear(l.Obs.Reports["web"])
	wantText(t, said(l.machinesStaged()), "east")
}

func TestARollbackWaitsOnlyIfSomeMachinesHaveFailedAndOthersTry(t *testing.T) {
	for failed, waits := range map[int]bool{0: false, 1: true, 2: false} {
		l := newLook(t, starling.Counts{Target: 2, Due: 2, Failed: failed})
		l.Dep.Rollback = &starling.RollbackSummary{Reason: "crashes"}
		wantEqual(t, CountMachines(failed), said(l.rollbackDecided()) != "", waits)
	}
}

func TestWhyASettledWaveIsNotProven(t *testing.T) {
	for want, wave := range map[string]waveStatus{"still needs 2 machines": {addTargets: 2}, "has not reported": {outdated: true}, "no live, healthy machine": {unproven: true}} {
		l := newLook(t, switchedOf(1, 1), withCanaryBake(time.Minute))
		l.waved = &wave
		wantText(t, said(l.waveProven()), want)
		wantEqual(t, "its bake", said(l.baked()), "")
	}
	wantEqual(t, "a bake of 0", said(newLook(t, switchedOf(1, 1), withCanaryBake(0)).baked()), "")
}
