package appstate

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSurplusReleases(t *testing.T) {
	d := func(s string) starling.Digest { return starling.DigestOf([]byte(s)) }
	g := func(s string) *starling.Goal { return &starling.Goal{Artifact: d(s)} }
	rec := &Record{Goal: g("new"), Running: g("run")}
	rec.Goal.Previous = d("prev")
	for _, name := range []string{"run", "prev", "c", "begun", "b", "a", "new"} {
		rec.use(d(name), time.Unix(1, 0))
		rec.release(d(name)).Complete = name != "begun" && name != "new"
	}
	if got, want := rec.surplus(3), []starling.Digest{d("begun"), d("c")}; !slices.Equal(got, want) {
		// Order of use, the last first: new a b begun c prev run.
		t.Errorf("surplus %v, want %v", got, want)
	}
	if got := rec.surplus(1); len(got) != 4 {
		t.Errorf("keep 1: %d surplus", len(got))
	}
	rec.use(d("c"), time.Unix(2, 0))
	if rec.Releases[0].Artifact != d("c") || !rec.Releases[0].Complete || len(rec.Releases) != 7 {
		t.Errorf("used: %+v", rec.Releases[0])
	}
	if len(rec.Kept()) != 5 {
		t.Errorf("kept %d", len(rec.Kept()))
	}
}

func TestWhichRecordsAreSavedUrgently(t *testing.T) {
	deployment := &starling.Goal{Kind: starling.KindDeploy}
	for name, c := range map[string]struct {
		rec  Record
		want bool
	}{
		"no goal":                     {Record{}, false},
		"a deployment":                {Record{Goal: deployment}, false},
		"a drain":                     {Record{Goal: deployment, Drained: true}, true},
		"a rollback":                  {Record{Goal: &starling.Goal{Kind: starling.KindRollback}}, true},
		"any goal that stops the app": {Record{Goal: &starling.Goal{Deploy: starling.DeploySpec{Targets: starling.StoppedTargets}}}, true},
	} {
		if got := c.rec.Urgent(); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
