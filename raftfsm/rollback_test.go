package raftfsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// wayBack plays deployments of one app.
type wayBack struct {
	*driver
	n int
	// trials makes successes record the states of releases, which 0.7.0 did not.
	trials bool
	// regions take part in every deployment, besides the home.
	regions []string
}

func newWayBack(t *testing.T) *wayBack { return newStoredWayBack(t, 0) }

func newStoredWayBack(t *testing.T, level int) *wayBack {
	w := &wayBack{driver: newDriver(t)}
	w.storedLevel = level
	w.must(w.cmd(TypeAppApply, AppApply{App: starling.App{Name: "web"}}))
	for v := range strings.FieldsSeq("v1 v2 v3 v4") {
		w.must(w.cmd(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: starling.DigestOf([]byte(v))}}))
	}
	return w
}

func (w *wayBack) apply(change func(*starling.DeploySpec)) {
	a, _ := w.fsm.View().App("web")
	app := *a
	change(&app.Deploy)
	w.must(w.cmd(TypeAppApply, AppApply{App: app}))
}

func (w *wayBack) submit(s Submit) (id string, err error) {
	w.n++
	s.App, s.ID, s.Regions = "web", fmt.Sprint("d", w.n), append(s.Regions, w.regions...)
	return s.ID, w.try(w.cmd(TypeSubmit, s))[0].Err
}

func (w *wayBack) toStaging(id string) {
	if w.job(id).Phase == starling.PhaseQueued {
		w.do(TypeStart, Start{ID: id})
	}
	for _, p := range w.job(id).Regions {
		w.do(TypePlaced, Placed{ID: id, Placing: starling.Placing{Name: p.Name, Placed: true}})
	}
	w.do(TypeAdvance, Advance{ID: id, From: starling.PhaseReplicating, To: starling.PhaseStaging})
}

func (w *wayBack) rollOut(id string) {
	w.toStaging(id)
	w.must(w.cmd(TypeAdvance, Advance{ID: id, From: starling.PhaseStaging, To: starling.PhaseRollingOut}))
}

func (w *wayBack) succeed(id string) {
	for HooksPending(w.job(id)) || HooksToCome(w.job(id)) {
		w.endNextHook(id, false)
	}
	for _, metric := range w.job(id).OpenMetrics() {
		w.do(TypeJudge, Judge{ID: id, Verdict: starling.MetricVerdict{Metric: metric, Wave: w.job(id).Wave, State: starling.VerdictPassed}})
	}
	w.must(w.cmd(TypeAdvance, Advance{ID: id, From: starling.PhaseRollingOut, To: starling.PhaseSucceeded, Trial: w.trials}))
}

func (w *wayBack) fail(id string) {
	w.must(w.cmd(TypeFinish, Finish{ID: id, Phase: starling.PhaseFailed, Reason: "unhealthy"}))
}

// runs names what machines are to run: the artifact, how, and where.
func (w *wayBack) runs() string {
	g, _ := w.fsm.View().Goal("web")
	if v := storyArtifact(g.Artifact); v != "" {
		return strings.Join(append(append([]string{v}, g.Deploy.Run...), strings.Fields(g.Deploy.Targets)...), " ")
	}
	return "nothing"
}

func storyArtifact(d starling.Digest) string {
	for v := range strings.FieldsSeq("v1 v2 v3 v4") {
		if digestOf(v) == d {
			return v
		}
	}
	return ""
}

// step plays one word: "v2" deploys it, "v2!" fails and is taken back, "v2?" fails and is left as it is;
// "back" rolls back; "run=x" and "on=x" change the app.
func (w *wayBack) step(word string) (refused error) {
	if key, value, ok := strings.Cut(word, "="); ok {
		w.apply(func(d *starling.DeploySpec) {
			if key == "run" {
				d.Run = []string{value}
			} else {
				d.Targets = "name == " + value
			}
		})
		return nil
	}
	name := strings.TrimRight(word, "!?")
	sub := Submit{Rollback: true, Stepwise: true}
	if name != "back" {
		w.apply(func(d *starling.DeploySpec) { d.Strategy.AutoRevert = !strings.HasSuffix(word, "?") })
		sub = Submit{Artifact: starling.DigestOf([]byte(name))}
	}
	id, err := w.submit(sub)
	if err != nil {
		return err
	}
	w.rollOut(id)
	if name == word {
		w.succeed(id)
	} else {
		w.fail(id)
	}
	return nil
}

func TestRollbackGoesBackStepByStep(t *testing.T) {
	const none = "no earlier release to go back to"
	for story, want := range map[string]string{
		"v1 v2 v3 back":                        "v2",
		"v1 v2 v3 back back":                   "v1",
		"v1 v2 v3 back back back":              none,
		"v1 v2 v3 back v4 back":                "v2", // not v3, from which somebody went back
		"v1 v2 v3 back v4 back back":           "v1",
		"v1 v2 v2 back":                        "v1", // nobody goes back to what runs
		"v1 v2 v1 back":                        "v2",
		"v1 v2 v3! back":                       "v1", // v2 runs again
		"v1 v2 v3? back":                       "v2",
		"v1 v2 v3 back! back":                  "v2", // v3 runs again
		"run=a v1 run=b v1 back":               "v1 a",
		"run=a v1 run=b v2 run=c v2 back":      "v2 b",
		"run=a v1 run=b v2 run=c v2 back back": "v1 a",
		"run=a v1 run=b v1! back":              none,
		"run=a v1 run=b v1 run=a v1 back":      "v1 b",
		"run=a v1 run=b v1 run=a v1 back back": "v1 a",
		"on=m1 v1 on=m2 v2 back":               "v1 name == m2",
		"on=m1 v1 v2 on=m2 back":               "v1 name == m1", // nobody has deployed to m2
		"on=m1 v1 v2 on=m3 v3! back":           "v1 name == m1",
		"on=m1 v1 v2 on=m3 v3? back":           "v2 name == m3",
		"v1 on=m1 v1 back":                     "a rollback does not change the targets",
		"v1 back":                              none,
		"v1! back":                             none,
		"back":                                 "no release to go back to",
	} {
		w := newWayBack(t)
		var err error
		for word := range strings.FieldsSeq(story) {
			err = w.step(word)
		}
		if err != nil && !strings.HasSuffix(err.Error(), want) || err == nil && w.runs() != want {
			t.Errorf("%s: %q, %v; want %q", story, w.runs(), err, want)
		}
	}
}

func TestRollbackKeepsTheTargetsOfProcesses(t *testing.T) {
	for _, then := range []string{"v2 back", "v2 stop back", "v2 now", "v2? now"} {
		w := playUnfinished(t, "worker-on=m1 v1 worker-on=m2 "+then)
		wantEqual(t, then, w.runs()+" "+goalOf(t, w.driver, "web").Deploy.Processes["worker"].Targets, "v1 name == m2")
		wantEqual(t, then+": the first deployment", w.job("d1").Spec.Deploy.Processes["worker"].Targets, "name == m1")
	}
	wantError(t, "only those targets differ", playUnfinished(t, "worker-on=m1 v1 worker-on=m2 v1").leave("back"), starling.ErrConflict)
}

func TestEmptyListsOfHooksMakeNoOtherRelease(t *testing.T) {
	w := playUnfinished(t, "pre-hook v1")
	w.apply(func(d *starling.DeploySpec) {
		d.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"migrate"}, Secrets: []string{}, SkipOnRollback: []string{}}
	})
	wantError(t, "rollback", w.play(t, "v1").leave("back"), starling.ErrConflict)
}

func TestRollbackGoesFurtherBackAfterTheLastOneIsArchived(t *testing.T) {
	wantEqual(t, "machines run", playUnfinished(t, "v1 v2 v3 back archive=d4 back").runs(), "v1")
}

func TestStoredRollbacksFollowTheRulesOfTheirLevel(t *testing.T) {
	for _, c := range []struct {
		story         string
		level         int
		before, since string
	}{
		{"machine-hook v1 v2 v2 v3 skip-hooks done back", 5, "v2 with a hook", "v1 with a hook"},
		{"machine-hook v1 v2 skip-hooks done v3 back", 5, "v1", "v1 with a hook"},
		{"machine-hook v1 v2:canary skip-hooks cancel", 5, "v1 with a hook", "v1"},
		{"watched v1 v2 v3 watch-fails now cancel", 8, "v3 serve", "v2 serve"},
	} {
		for level, want := range map[int]string{c.level - 1: c.before, c.level: c.since} {
			w := playAtLevel(t, level, c.story)
			got := w.runs()
			if len(goalOf(t, w.driver, "web").Deploy.Hooks.Pre) > 0 {
				got += " with a hook"
			}
			wantEqual(t, fmt.Sprint(c.story, " at level ", level), got, want)
		}
	}
}

// A second rollback goes further back also while the first is under way.
func TestRollbackDuringRollback(t *testing.T) {
	w := newWayBack(t)
	for word := range strings.FieldsSeq("v1 v2 v3") {
		if err := w.step(word); err != nil {
			t.Fatal(err)
		}
	}
	back := Submit{Rollback: true, Stepwise: true}
	first, err := w.submit(back)
	if err != nil {
		t.Fatal(err)
	}
	w.rollOut(first)
	second, err := w.submit(back)
	if err != nil {
		t.Fatal(err)
	}
	w.succeed(first)
	w.rollOut(second)
	if w.runs() != "v1" {
		t.Errorf("%s runs", w.runs())
	}
}

// A rollback that waits for a roll-out to other targets goes where the app runs in the end.
func TestRollbackKeepsTheTargetsThatItFinds(t *testing.T) {
	for _, taken := range []bool{true, false} {
		w := newWayBack(t)
		for word := range strings.FieldsSeq("on=m1 v1 v2 on=m2") {
			if err := w.step(word); err != nil {
				t.Fatal(err)
			}
		}
		w.apply(func(d *starling.DeploySpec) { d.Strategy.AutoRevert = true })
		third, err := w.submit(Submit{Artifact: starling.DigestOf([]byte("v3"))})
		if err != nil {
			t.Fatal(err)
		}
		w.rollOut(third)
		back, err := w.submit(Submit{Rollback: true, Stepwise: true})
		if err != nil {
			t.Fatal(err)
		}
		want := "v2 name == m2"
		if taken {
			w.fail(third)
			want = "v2 name == m1"
		} else {
			w.succeed(third)
		}
		w.rollOut(back)
		if w.runs() != want {
			t.Errorf("%s, want %s", w.runs(), want)
		}
	}
}

// Releases of programs of level 2 do not say what a rollback restored; its deployment does.
func TestRollbackAfterAnUpgrade(t *testing.T) {
	w := newStoredWayBack(t, FirstLevel)
	for word := range strings.FieldsSeq("v1 v2 v3") {
		if err := w.step(word); err != nil {
			t.Fatal(err)
		}
	}
	w.must(w.cmd(TypeSubmit, Submit{ID: "old", App: "web", Rollback: true}))
	w.rollOut("old")
	w.succeed("old")
	if rel := w.fsm.View().Releases("web")[0]; w.runs() != "v2" || !rel.Restores.IsZero() {
		t.Fatalf("%s, %+v", w.runs(), rel)
	}
	w.storedLevel = 0
	if err := w.step("back"); err != nil || w.runs() != "v1" {
		t.Errorf("%s, level %d, %v", w.runs(), w.fsm.View().Level(), err)
	}
}
