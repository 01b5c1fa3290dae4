package raftfsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// failureOfNewest returns the Revert that the leader makes when the newest release crashes, or after a failed rollback.
func (w *wayBack) failureOfNewest() Revert {
	if due, ok := w.fsm.View().FailedRollback("web"); ok {
		return due
	}
	rel := w.fsm.View().JudgedReleases("web", w.clock)[0]
	return Revert{Deployment: rel.WatchOf, Release: rel.Generation, Reason: "crashes", Cause: starling.CauseCrashed}
}

func everyReleaseIsUsable(*starling.Release) error { return nil }

// answerFailure applies the leader's answer to failureOfNewest.
func (w *wayBack) answerFailure() {
	w.t.Helper()
	typ, payload, ok := w.fsm.View().AnswerFailure(w.failureOfNewest(), w.clock, everyReleaseIsUsable)
	if !ok {
		w.t.Fatal("the failure is outdated")
	}
	if s, ok := payload.(Submit); ok {
		_, err := w.submit(s)
		wantError(w.t, "the automatic rollback", err, nil)
	} else {
		w.do(typ, payload)
	}
}

func TestAnswerToAFailingRelease(t *testing.T) {
	for name, c := range map[string]struct {
		story        string
		unusable, to uint64 // release numbers
		givesUp      string
	}{
		"the previous release":           {story: "v1 v2 v3", to: 2},
		"not a repetition":               {story: "v1 v2 v2", to: 1},
		"not a rejected release":         {story: "v1 v2 v3 v2:canary crash", to: 1},
		"not one that was rolled back":   {story: "v1 v2 v3 v4 back", to: 2},
		"not a stop":                     {story: "v1 v2 stop to=2 done", to: 1},
		"not one that was just tried":    {story: "v1 v2 v3 v4 fails abort", to: 2},
		"the proven one after a failure": {story: "v1 v2 v3 fails abort", to: 1},
		"not an unusable release":        {story: "v1 v2 v3", unusable: 2, to: 1},
		"none before the last proven":    {story: "v1 v2 60s v3", unusable: 2, givesUp: "refused: its files are gone"},
		"none before one proven later":   {story: "v1 v2 v3 v2 60s v4:canary to=3 done", unusable: 2, givesUp: "refused: its files are gone"},
		"none before a deleted proven":   {story: "v1 v2 60s v3 v4 delete=v2 fails done", givesUp: "No earlier release is left"},
		"none after a proven one fails":  {story: "v1 v2 v1", givesUp: "Release 3 was proven and fails too"},
		"none after its rollback fails":  {story: "v1 v2 fails abort", givesUp: "Release 1 was proven and fails too"},
	} {
		t.Run(name, func(t *testing.T) {
			w := playTrials(t, c.story)
			due := w.failureOfNewest()
			_, payload, ok := w.fsm.View().AnswerFailure(due, w.clock, func(rel *starling.Release) error {
				if rel.Generation.Sequence == c.unusable {
					return fmt.Errorf("%w: its files are gone", starling.ErrConflict)
				}
				return nil
			})
			wantEqual(t, "answered", ok, true)
			if c.givesUp == "" {
				wantEqual[any](t, "answer", payload, Submit{App: "web", Rollback: true, RollbackTo: c.to, Stepwise: true, Preempt: true, Revert: &due})
			} else if p, _ := payload.(Revert); !strings.Contains(p.Reason, c.givesUp) || !strings.HasSuffix(p.Reason, due.Reason) {
				t.Errorf("the answer is %+v, want %q and the failure", payload, c.givesUp)
			}
		})
	}
}

func TestOutdatedFailureIsNeitherAnsweredNorApplied(t *testing.T) {
	for _, since := range []string{"v2", "v3:canary", "stop:queued", "archive=d2", "moving", "mirrored", "takeover", "app-unknown"} {
		w := playTrials(t, "v1 v2")
		due := w.failureOfNewest()
		_, _, answered := w.play(t, since).fsm.View().AnswerFailure(due, w.clock, everyReleaseIsUsable)
		wantEqual(t, since+": answered", answered, false)
		wantError(t, since, w.attempt(TypeWatchFail, due), starling.ErrFenced)
	}
	w := playTrials(t, "v1 v2 60s")
	_, _, answered := w.fsm.View().AnswerFailure(w.failureOfNewest(), w.clock, everyReleaseIsUsable)
	wantEqual(t, "answered after the watch", answered, false)
}

func TestAutomaticRollbackEndsTheWatchAndNeedsNoApproval(t *testing.T) {
	w := playTrials(t, "v1 v2 v2 v2 archive=d3 two-approvers")
	before := w.index
	w.answerFailure()
	wantEqual(t, "phase", w.job("d5").Phase, starling.PhaseRollingOut)
	for id, want := range map[string]string{"d1": "", "d2": "d5", "d4": "d5"} {
		wantEqual(t, id+" is reverted by", w.job(id).RevertedBy, want)
	}
	wantEqual(t, "the watch lasts", w.job("d2").WatchEnd.Sub(w.clock), 0)
	wantEqual(t, "a repetition's own watch", w.job("d4").WatchEnd, time.Time{})
	wantEqual(t, "events", w.eventsSince(before)[:2], []string{
		"deployment.reverted succeeded automatic rollback d5 to release 1: crashes", "deployment.queued queued automatic rollback: crashes",
	})
}

func TestWrongAutomaticRollbacksAreRefused(t *testing.T) {
	w := playTrials(t, "v1 v2")
	w.do(TypeAppApply, AppApply{App: starling.App{Name: "other"}})
	attempt := func(change func(*Submit)) error {
		s := Submit{ID: "back", App: "web", Rollback: true, Preempt: true, Revert: new(w.failureOfNewest())}
		change(&s)
		return w.attempt(TypeSubmit, s)
	}
	wantEqual(t, "of another app", starling.IsInvalid(attempt(func(s *Submit) { s.App = "other" })), true)
	wantEqual(t, "queued", starling.IsInvalid(attempt(func(s *Submit) { s.Preempt = false })), true)
	wantEqual(t, "without a reason", starling.IsInvalid(attempt(func(s *Submit) { s.Revert.Reason = "" })), true)
	wantError(t, "to an unknown release", attempt(func(s *Submit) { s.RollbackTo = 9 }), starling.ErrNotFound)
	wantError(t, "from another release", attempt(func(s *Submit) { s.Revert.Release.Sequence = 1 }), starling.ErrFenced)
}

func TestGivingUpTellsPeopleAndEndsTheRollbacks(t *testing.T) {
	w := playTrials(t, "v1 v2 fails abort")
	due, before := w.failureOfNewest(), w.index
	due.Reason = "nothing helps"
	w.do(TypeWatchFail, due)
	rel, _ := w.fsm.View().Release("web")
	wantEqual(t, "events", w.eventsSince(before), []string{"deployment.unhealthy nothing helps"})
	wantEqual(t, "gave up", rel.GaveUp, "nothing helps")
	wantEqual(t, "failed rollback", rel.FailedRollback, "")
}

func TestFailedRollbackIsReportedWithItsCause(t *testing.T) {
	const prefix = "release 1 could not be restored by d3: "
	for _, sampled := range []bool{false, true} {
		w, end := playTrials(t, "v1 v2 fails"), Finish{ID: "d3", Phase: starling.PhaseFailed, Reason: "too slow"}
		if sampled {
			end.Ending = starling.Ending{Decision: "too slow", Sampled: true}
			end.Counts.Samples = []starling.FailureSample{{Region: "east", Node: "m1", Reason: "exit status 1"}}
		}
		w.do(TypeFinish, end)
		due, _ := w.fsm.View().FailedRollback("web")
		wantEqual(t, "reason", due.Reason, prefix+"too slow")
		if text := due.Ending.Decision; sampled != (strings.HasPrefix(text, prefix) && strings.HasSuffix(text, "east/m1: exit status 1")) || !sampled && text != "" {
			t.Errorf("sampled: %t, ending: %q", sampled, text)
		}
	}
	for _, story := range []string{"", "v1 v2", "v1 v2 fails abort archive=d3", "v1 v2 fails abort takeover"} {
		_, due := playTrials(t, story).fsm.View().FailedRollback("web")
		wantEqual(t, story, due, false)
	}
}

func TestQueuedDeploymentOfAReleaseThatWasRejectedMeanwhile(t *testing.T) {
	for story, rejected := range map[string]bool{
		"v1 v2 v2:queued give-up":         true,
		"v1 v2 give-up v2:queued":         false,
		"v1 v2:canary v2:queued crash":    true,
		"v1 v2:canary crash v2:queued":    false,
		"v1 v2:canary v3:queued crash":    false,
		"v1 v2:canary v2:queued abort":    false,
		"v1 v2 v2:canary v2:queued crash": false, // machines run it
	} {
		w := playTrials(t, story)
		v := w.fsm.View()
		queued, _ := v.NextForApp("web")
		if why := v.Rejection(queued); (why != "") != rejected || rejected && !strings.Contains(why, "deployment d2") {
			t.Errorf("%s: %q", story, why)
		}
		for name, exempt := range map[string]func(*starling.Deployment){
			"an order":                   func(d *starling.Deployment) { d.Order = starling.OrderRestart },
			"a rollback":                 func(d *starling.Deployment) { d.RollbackOf = "d2" },
			"a build":                    func(d *starling.Deployment) { d.BuildOnly = &starling.BuildOnly{} },
			"ignoring metrics":           func(d *starling.Deployment) { d.IgnoreMetrics = &starling.Waiver{} },
			"submitted at the rejection": func(d *starling.Deployment) { d.CreatedAt = w.clock },
		} {
			d := *queued
			exempt(&d)
			wantEqual(t, story+", "+name, v.Rejection(&d), "")
		}
	}
}
