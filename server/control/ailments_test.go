package control

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

func (w *world) onlyAilment() starling.Ailment {
	w.t.Helper()
	all := w.leader.AllAilments(w.view(), w.Now)
	if len(all) != 1 {
		w.t.Fatalf("want one ailment: %+v", all)
	}
	return all[0]
}

func turnsUnhealthyWhileStarting(r *starling.MachineReport) {
	r.Ailing, r.Cause, r.Stability.Excused = true, starling.CauseStarting, 1
}

func turnsUnhealthyByItsOwnFault(r *starling.MachineReport) {
	r.Ailing, r.Fault = true, starling.FaultPreviousRelease
}

func TestARollbackIsAdvisedIfTheReleaseIsToBlame(t *testing.T) {
	timesOut := func(r *starling.MachineReport) { r.Ailing, r.Cause = true, starling.CauseCheckTimeout }
	for name, c := range map[string]struct {
		app     func(*starling.App)
		problem func(*starling.MachineReport) // on one of 11 machines
		after   time.Duration
		advised bool
	}{
		"unhealthy":                   {app: withTenMinuteWatch, problem: turnsUnhealthy, advised: true},
		"fewer than auto allows":      {app: withMaxFailed("auto"), problem: turnsUnhealthy},
		"starting":                    {app: withMaxFailed("0"), problem: turnsUnhealthyWhileStarting},
		"broken":                      {app: withMaxFailed("0"), problem: turnsUnhealthyByItsOwnFault},
		"has never run the release":   {app: withMaxFailed("0"), problem: func(r *starling.MachineReport) { r.State, r.Stability.NotRunning = starling.MachineFailed, 1 }},
		"timeouts during the warm-up": {app: withTenMinuteWatch, problem: timesOut, after: 33*time.Second - time.Millisecond},
		"timeouts after it":           {app: withTenMinuteWatch, problem: timesOut, after: 33 * time.Second, advised: true},
		"timeouts without a warm-up":  {app: withMaxFailed("0"), problem: timesOut, advised: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 11)
			w.app("web", c.app)
			w.release("web")
			w.release("web")
			w.machines[0].onReport = onceSwitched(c.problem)
			w.advance(c.after)
			if a := w.onlyAilment(); (a.Rollback == "starling rollback web --to 1") != c.advised {
				t.Errorf("%+v", a)
			}
		})
	}
}

func TestAnAilmentNamesTheReleaseThatIsBeingReplacedOrReverted(t *testing.T) {
	w := newWorld(t, 2)
	w.release("web")
	w.release("web")
	w.allMachines(func(g *starling.Goal, r *starling.MachineReport) {
		keepsActivating(g, r)
		r.Ailing, r.Previous = true, true
	})
	id := w.rollOutWeb(withStrategy(starling.Strategy{AutoRevert: true}))
	if a := w.onlyAilment(); a.Deployment != "d2" || a.Rollback != "" || a.Reverting {
		t.Errorf("during a hotfix: %+v", a)
	}
	w.machines[0].onReport = nil
	w.settle()
	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseFailed, Reason: "test"})
	w.machines[0].onReport = w.machines[1].onReport
	w.settle()
	if a := w.onlyAilment(); a.Deployment != id || !a.Reverting {
		t.Errorf("during the revert: %+v", a)
	}
}

func TestANewLeaderTakesTheBeginningOfAnAilmentFromMachines(t *testing.T) {
	for name, c := range map[string]struct{ before, leading, want time.Duration }{
		"begun before the election":     {before: time.Hour, leading: 59 * time.Second, want: time.Hour + 59*time.Second},
		"begun at the election":         {leading: 59 * time.Second},
		"first reported after a minute": {before: time.Hour, leading: time.Minute},
	} {
		w := newWorld(t, 1)
		w.release("web")
		w.elect(w.testRegion)
		began := w.Now.Add(-c.before)
		w.advance(c.leading)
		w.allMachines(onceSwitched(func(r *starling.MachineReport) { r.Ailing, r.UnhealthySince = true, began }))
		w.settle()
		if got := w.Now.Sub(w.onlyAilment().Since); got != c.want {
			t.Errorf("%s: unhealthy for %s, want %s", name, got, c.want)
		}
	}
}

func TestProblemsOfMachinesAreListedAndClippedForOtherRegions(t *testing.T) {
	w := newWorld(t, 1)
	w.release("web")
	w.allMachines(onceSwitched(func(r *starling.MachineReport) {
		r.Ailing, r.Reason = true, strings.Repeat("x", starling.MaxReasonBytes)
	}))
	w.settle()
	wantText(t, w.leader.MachineProblems(w.view())["east-1"], "web: xxx")
	if n := len(w.leader.ToldAilments(w.view(), w.Now)[0].Samples[0].Reason); n > bounds.MaxToldReasonBytes {
		t.Errorf("the reason has %d bytes", n)
	}
}
