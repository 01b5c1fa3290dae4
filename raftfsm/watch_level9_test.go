package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The stories store releases without a state, as 0.7.0 did.

func (w *wayBack) watched() (id string) {
	v := w.fsm.View()
	g, _ := v.Goal("web")
	if d, ok := v.Watched(g, v.meta.Clock); ok {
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
		v := w.fsm.View()
		due := Revert{Deployment: want, Reason: "crashes", Release: v.release("web").Generation}
		_, payload, _ := v.AnswerFailure(due, v.meta.Clock, func(*starling.Release) error { return nil })
		sub, _ := payload.(Submit)
		_, err := w.submit(sub)
		wantError(t, story+": rollback", err, nil)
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
