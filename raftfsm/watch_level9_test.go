package raftfsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The stories store releases without a state, as 0.7.0 did.

func (w *wayBack) watched() (id string) {
	v := w.fsm.View()
	g, _ := v.Goal("web")
	if d, ok := v.Watched(g, w.clock); ok {
		id = d.ID
	}
	return id
}

func (w *wayBack) newestState() starling.ReleaseState {
	v := w.fsm.View()
	return v.JudgedReleases("web", v.meta.Clock)[0].State
}

func TestWatchOfLevel9ContinuesAfterTheUpgrade(t *testing.T) {
	for story, want := range map[string]string{"v1": "", "v1 v2": "d2", "v1 v2 v2": "d2", "v1 v2 v3": "d3"} {
		w := playWatched(t, story)
		if wantEqual(t, story+": watched", w.watched(), want); want == "" {
			continue
		}
		w.answerFailure()
		wantEqual(t, story+": state", w.newestState(), starling.ReleaseRejected)
	}
}

func TestGivingUpEndsAWatchWithoutRaisingTheLevel(t *testing.T) {
	w := playWatched(t, "v1 v2")
	g, _ := w.fsm.View().Goal("web")
	w.do(TypeUnhealthy, Unhealthy{App: "web", Generation: g.Generation, Reason: "crashes", GiveUp: true})
	wantEqual(t, "watched", w.watched(), "")
	wantEqual(t, "state", w.newestState(), starling.ReleaseRejected)
	wantEqual(t, "level", w.fsm.View().Level(), MinLevel)
}

func TestStatesOfReleasesFollowFromTheirDeploymentsAtLevel9(t *testing.T) {
	for story, want := range map[string]string{
		"v1 v2 v2":                            "v1:proven v2:trial v2:trial",
		"v1 run=b v1":                         "v1:proven v1:trial",
		"v1 v2 watch-fails done":              "v1:proven v2:rejected v1:proven",
		"v1 v2 v3:canary ignore-metrics done": "v1:proven v2:trial v3:proven",
	} {
		wantEqual(t, story, playWatched(t, story).releaseStates(), want)
	}
}

func TestRollbackOfLevel9RestoresOnlyTheReplacedRelease(t *testing.T) {
	for _, c := range []struct {
		story, failing  string
		restores        uint64
		afterSubmission bool
		refused         error
	}{
		{story: "v1 v2", failing: "d2", restores: 1},
		{story: "v1 v2 v3", failing: "d3", restores: 2},
		{story: "v1 v2 v3:queued", failing: "d2", restores: 1, afterSubmission: true},
		{story: "v1 v2 v3 v3", failing: "d3", restores: 2, afterSubmission: true},
		{story: "v1 v3! v2 v2", failing: "d3", restores: 1, afterSubmission: true},
		{story: "v1 restart v2 v2", failing: "d3", restores: 1, afterSubmission: true},
		{story: "v1 v2 v2", failing: "d3", refused: starling.ErrFenced}, // d2 began the watch
		{story: "v1 v2 60s", failing: "d2", refused: starling.ErrFenced},
		{story: "v1 v2 v3:canary", failing: "d2", refused: starling.ErrFenced},
		{story: "v1 v2 archive=d2", failing: "d2", refused: starling.ErrFenced},
		{story: "v1 v2 moving", failing: "d2", refused: starling.ErrUnavailable},
		{story: "v1 v2 v2 delete=v1", failing: "d2", refused: starling.ErrConflict},
		{story: "v1 v2 v3 v3 delete=v2", failing: "d3", refused: starling.ErrConflict},
	} {
		t.Run(c.story, func(t *testing.T) {
			w := playWatched(t, c.story)
			rel, _ := w.fsm.View().Release("web")
			s := Submit{ID: "back", App: "web", Rollback: true, Preempt: true, Revert: &Revert{Deployment: c.failing, Reason: "crashes", Release: rel.Generation}}
			for _, s.RollbackTo = range []uint64{1, 2, 9} {
				older, same := w.fsm.View().RevertAtLevel9(s, w.clock)
				if wantEqual(t, fmt.Sprint("can restore ", s.RollbackTo), same, s.RollbackTo == c.restores); same {
					wantEqual(t, "older form", *older.Revert, Revert{Deployment: c.failing, Reason: "crashes", AfterSubmission: c.afterSubmission})
				}
			}
			if s.Revert.Release = (starling.Generation{}); c.afterSubmission {
				wantError(t, "unaware of the submission", w.attempt(TypeSubmit, s), starling.ErrFenced)
			}
			s.Revert.AfterSubmission = true
			if wantError(t, "the rollback", w.attempt(TypeSubmit, s), c.refused); c.refused == nil {
				wantEqual(t, "restored, whatever it names", w.job("back").Rollback.To.Generation.Sequence, c.restores)
			}
		})
	}
}

func TestFailedWatchOfLevel9EndsOnce(t *testing.T) {
	w, failure := playWatched(t, "v1 v2 v2"), Revert{Deployment: "d2", Reason: "crashes", AfterSubmission: true}
	before := w.index
	w.do(TypeWatchFail, failure)
	wantEqual(t, "events", w.eventsSince(before), []string{"deployment.unhealthy crashes. To roll back, run `starling rollback web --to 1`"})
	wantEqual(t, "a repetition's own watch", w.job("d3").WatchEnd, time.Time{})
	w.clock = w.clock.Add(-time.Millisecond)
	wantError(t, "again, at the same time", w.attempt(TypeWatchFail, failure), starling.ErrFenced)
}
