package raftfsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func playUnfinished(t *testing.T, story string) *wayBack {
	return newWayBack(t).play(t, story)
}

func (w *wayBack) play(t *testing.T, story string) *wayBack {
	for word := range strings.FieldsSeq(story) {
		if err := w.leave(word); err != nil {
			t.Fatalf("%s: %v", word, err)
		}
	}
	return w
}

func TestRollbackPreemptsInOneEntry(t *testing.T) {
	for _, c := range []struct{ story, from, to string }{
		{"v1 v2", "v2", "v1"},
		{"v1 v2 v3:queued v4:paused", "v2", "v1"},
		{"v1 v2 v3:fetching", "v2", "v1"},
		{"v1 v2 v3:hook", "v2", "v1"},
		{"v1 v2 v3:canary v4:queued", "v3", "v2"},
		{"v1 v2 v3:canary cancel v4:fetching", "v2", "v1"},
		{"v1 v2 v3? v4:fetching", "v3", "v2"},
		{"v1 v2 v3! v4:fetching", "v2", "v1"},
		{"v1 v2 v3 now abort", "v3", "v2"},
		{"v1 no-revert v2:canary done v3 now abort", "v3", "v2"},
		{"no-revert v1:canary done v2 now abort now abort v3:fetching", "v2", "v1"},
		{"v1 v2 v3 now", "v2", "v1"},
		{"v1 v2 v3 now done v4:fetching", "v2", "v1"},
		{"v1 v2 v3:canary now done", "v2", "v1"},
		{"on=m1 v1 on=m2 v2:canary", "v2", "v1 name == m1"},
		{"on=m1 v1 on=m2 v2?", "v2", "v1 name == m2"},
	} {
		t.Run(c.story, func(t *testing.T) {
			w := playUnfinished(t, c.story)
			var earlier []string
			for _, d := range w.fsm.View().ActiveOf("web") {
				earlier = append(earlier, d.ID)
			}
			if err := w.leave("now"); err != nil {
				t.Fatal(err)
			}
			v := w.fsm.View()
			if g, _ := v.Goal("web"); w.runs() != c.to || g.Stage != starling.StageActivate || g.Cutoff != starling.CutoffAll || len(g.Held) > 0 {
				t.Errorf("machines run %s by %+v, want %s everywhere", w.runs(), g, c.to)
			}
			left := v.ActiveOf("web")
			if r := left[0].Rollback; len(left) != 1 || !slices.Equal(r.Cancelled, earlier) || r.From.Artifact != starling.DigestOf([]byte(c.from)) {
				t.Errorf("%d unfinished, summary %+v; want from %s and %v cancelled", len(left), r, c.from, earlier)
			}
		})
	}
}

func TestRefusedRollbackCancelsNothing(t *testing.T) {
	w := playUnfinished(t, "v1 v2:fetching")
	if err := w.leave("now"); !errors.Is(err, starling.ErrConflict) || len(w.fsm.View().ActiveOf("web")) != 1 {
		t.Errorf("got %v, want a conflict that leaves v2 in progress", err)
	}
}

func TestRollbackWaitsOnlyForItsApprovers(t *testing.T) {
	w := playUnfinished(t, "v1 v2 v3:canary")
	w.apply(func(d *starling.DeploySpec) {
		d.Strategy.Approval, d.Strategy.Approvers = true, &starling.Approvers{Count: 1}
	})
	for range 2 { // the first has switched no machine, so the second has the same target
		if err := w.leave("now"); err != nil {
			t.Fatal(err)
		}
	}
	if g, _ := w.fsm.View().Goal("web"); g.Stage != starling.StageFetch {
		t.Fatalf("stage %s before the approval", g.Stage)
	}
	w.must(w.cmd(TypeApprove, Approve{ID: "d5", Emergency: "outage"}))
	if g, _ := w.fsm.View().Goal("web"); g.Cutoff != starling.CutoffAll || w.runs() != "v2" {
		t.Errorf("machines run %s by %+v", w.runs(), g)
	}
}

func TestTakeoverIsNotReadAsARevert(t *testing.T) {
	for story, want := range map[string]string{"v1 v2 v3?": "v2", "v1 v2 v3!": "v1"} {
		east := playUnfinished(t, story)
		west := &wayBack{driver: regionsOf(t, "east", "west")["west"], n: east.n}
		west.follow("east", east.fsm.View())
		west.must(west.cmd(TypeTakeover, Takeover{From: "east", Epoch: west.fsm.View().NextEpoch("east")}))
		west.must(west.cmd(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: starling.DigestOf([]byte("v4"))}}))
		if got := west.play(t, "v4:fetching now").runs(); got != want {
			t.Errorf("%s: rolled back to %s, want %s", story, got, want)
		}
	}
}

func TestActivatedDeploymentIsNoneThatATakeoverHasDiscarded(t *testing.T) {
	wantEqual(t, "a restart", playUnfinished(t, "v1 restart v2:fetching").fsm.View().ActivatedDeployment("web"), "d2")
	for level, want := range map[int]string{5: "d2", 6: "d1"} {
		west := playAtLevel(t, level, "v1")
		east := &wayBack{driver: west.driver, n: 1}
		west.play(t, "takeover").follow("east", east.play(t, "v2").fsm.View())
		west.n = east.n
		wantEqual(t, fmt.Sprint("level ", level), west.play(t, "v3:fetching").fsm.View().ActivatedDeployment("web"), want)
	}
}
