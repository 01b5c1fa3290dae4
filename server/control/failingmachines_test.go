package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func withMaxFailed(allowed string) func(*starling.App) {
	return func(a *starling.App) { a.Deploy.Strategy.MaxFailed = allowed }
}

// onceSwitched changes the reports of machines that have switched.
func onceSwitched(change func(*starling.MachineReport)) behaviour {
	return func(_ *starling.Goal, r *starling.MachineReport) {
		if r.State == starling.MachineHealthy {
			change(r)
		}
	}
}

func turnsUnhealthy(r *starling.MachineReport) { r.Ailing, r.Reason = true, "status 500" }

func crashesTenTimes(r *starling.MachineReport) {
	r.Stability.Crashed, r.Stability.Recent = 1, starling.CrashRate{Crashes: 10, Seconds: 60}
}

func fillsItsDisk(r *starling.MachineReport) { r.Stability.Filled = 1 }

func TestMachinesThatEndARollout(t *testing.T) {
	auto, analysed := withMaxFailed("auto"), withTrafficAnalysis(starling.TrafficAnalysis{})
	usually := func(problem func(*starling.MachineReport)) func(*starling.MachineReport) {
		return func(r *starling.MachineReport) {
			problem(r)
			r.Stability.Previous = starling.CrashRate{Crashes: 1, Seconds: 43200}
		}
	}
	for name, c := range map[string]struct {
		app             func(*starling.App)
		problem         func(*starling.MachineReport)
		crashed         string
		submit          raftfsm.Submit
		paused, ignored bool
		after           time.Duration
		want            []string // nil: it goes on
	}{
		"crashes":                      {app: auto, problem: crashesTenTimes, want: []string{`2 of 3 machines crashed or failed, more than max_failed = "auto" allows`, "!per machine"}},
		"more crashes than before":     {app: auto, problem: usually(crashesTenTimes), want: []string{"per machine and day: 14400, previously 2"}},
		"crashes with ignored metrics": {app: auto, problem: crashesTenTimes, ignored: true},
		"crashes in a restart":         {app: auto, problem: crashesTenTimes, submit: raftfsm.Submit{Order: starling.OrderRestart}},
		"crashes in a manual rollback": {app: auto, problem: crashesTenTimes, submit: raftfsm.Submit{Rollback: true}},
		"crashes behind the proxy":     {app: analysed, crashed: "d3", want: []string{"2 of 3 machines crashed or failed, more than the 0% allowed"}},
		"crashes of the old release":   {app: analysed, crashed: "d2"},
		"crashes without an analysis":  {app: withMaxFailed("0"), crashed: "d3"},
		"unhealthy for under a minute": {app: auto, problem: turnsUnhealthy, after: time.Minute - time.Millisecond},
		"unhealthy for a minute":       {app: auto, problem: usually(turnsUnhealthy), after: time.Minute, want: []string{"stayed unhealthy for 1m", "status 500", "!per machine"}},
		"unhealthy with a fixed limit": {app: analysed, problem: turnsUnhealthy, after: time.Minute},
		"full disks":                   {app: auto, problem: fillsItsDisk, after: time.Minute},
		"full disks during a pause":    {app: auto, problem: fillsItsDisk, paused: true, after: time.Minute, want: []string{"the disks of 2 of 3 machines have become full"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVisitedWorld(t, 3, c.app)
			w.release("web")
			w.also = keepsActivating
			if c.submit.App = "web"; c.submit.Order == "" && !c.submit.Rollback {
				c.submit.Artifact = w.artifact("new")
			}
			id := w.submit(c.submit)
			w.reach(id, starling.PhaseRollingOut)
			if c.paused {
				w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: true})
			}
			if c.ignored {
				w.Must(raftfsm.TypeIgnoreMetrics, raftfsm.IgnoreMetrics{ID: id, Reason: "known"})
			}
			w.crashed, w.also = c.crashed, func(g *starling.Goal, r *starling.MachineReport) {
				if r.Node == "east-3" {
					keepsActivating(g, r)
				} else if c.problem != nil {
					onceSwitched(c.problem)(g, r)
				}
			}
			if w.advance(c.after); c.want == nil {
				w.wantPhase(id, starling.PhaseRollingOut)
			} else {
				wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, c.want...)
			}
		})
	}
}

func TestCrashesAreComparedOnceAllRegionsHaveReported(t *testing.T) {
	w := newWorld(t, 2)
	west := w.addRegion("west", 2)
	w.app("web", withMaxFailed("auto"))
	id := w.deploy("web")
	w.reach(id, starling.PhaseRollingOut)
	west.cutOff = true
	w.allMachines(onceSwitched(crashesTenTimes))
	w.settle()
	w.wantPhase(id, starling.PhaseRollingOut)
	west.cutOff = false
	w.settle()
	w.wantPhase(id, starling.PhaseFailed)
}

func TestAWatchCountsSilentRegionsAmongTheTargets(t *testing.T) {
	w := newWorld(t, 2)
	west := w.addRegion("west", 2)
	w.app("web", withTenMinuteWatch, withMaxFailed("25%"))
	w.release("web")
	w.release("web")
	west.cutOff, w.machines[0].onReport = true, failsToActivate
	w.advance(time.Minute)
	w.wantDueRevert()
	w.allMachines(failsToActivate)
	w.advance(time.Second)
	w.wantDueRevert("2 of 4 machines")
}

func TestAWatchToleratesTimeoutsDuringTheWarmUp(t *testing.T) {
	w := newWatchedWorld(t, 2)
	w.also = onceSwitched(func(r *starling.MachineReport) { r.Ailing, r.Cause = true, starling.CauseCheckTimeout })
	w.serve(42) // 30 seconds of warm-up, 3 of the health window, and 9 unhealthy ones
	w.wantDueRevert()
	w.serve(1)
	w.wantDueRevert("stayed unhealthy for 10s")
}

func TestWhatCountsAsEvidenceAgainstARelease(t *testing.T) {
	l := newLook(t, switchedOf(2, 2), withMaxFailed("auto")).reports(func(r *Report) { r.Stability.Filled, r.Stability.Earlier.Crashed = 1, 1 })
	evidence := func() blame.Evidence { e, _ := l.now().evidence(); return e }
	wantEqual(t, "in a rollout", evidence(), blame.Evidence{Targets: 2, Tried: 2})
	l.Dep.Phase = starling.PhaseSucceeded
	wantEqual(t, "full disks in a watch", evidence().Filled, 1)
	l.reports(ofAnotherGeneration).Dep.Machines = starling.Counts{Target: 3, Leaving: starling.Leaving{Target: 1}}
	wantEqual(t, "only a checkpoint", evidence(), blame.Evidence{Targets: 4})
	wantText(t, crashRatesText(blame.Evidence{Recent: starling.CrashRate{Crashes: 1}, Previous: starling.CrashRate{Seconds: 1}}), "86400, previously 0")
}

func TestWhichRolloutsCountCrashes(t *testing.T) {
	auto, analysed := withMaxFailed("auto"), withTrafficAnalysis(starling.TrafficAnalysis{})
	crashing := func(app func(*starling.App)) *look {
		return newLook(t, switchedOf(2, 2), app).reports(func(r *Report) {
			r.Stability.Crashed, r.Stability.Recent = 2, starling.CrashRate{Crashes: 20, Seconds: 120}
			r.Traffic = &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "d1", Machines: 2, Crashed: 2}}}
		})
	}
	ends := func(l *look) bool { return l.crashesInRollout(l.sum()).reason != "" }
	wantEqual(t, "a fixed limit", ends(crashing(withMaxFailed("0"))), false)
	l := crashing(analysed)
	l.Dep.Regions = append(l.Dep.Regions, starling.Placing{Name: "west", Placed: true})
	wantEqual(t, "an analysis, before west has reported", ends(l), true)
	l = crashing(auto)
	l.Dep.RollbackOf, l.Dep.Rollback = "d0", &starling.RollbackSummary{Reason: "crashes"}
	wantEqual(t, "an automatic rollback", ends(l), true)

	l = newLook(t, switchedOf(0, 2), analysed).reports(func(r *Report) { r.Ailing = &starling.Ailing{Machines: 2} })
	l.now().step()
	wantEqual(t, "unhealthy with a fixed limit", l.proposes(2*time.Minute, raftfsm.TypeFinish), false)
}
