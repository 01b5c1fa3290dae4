package workers

import (
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestJobsGoToWhoHasBuiltTheApp(t *testing.T) {
	f := teststate.New(t)
	queue := NewLeaseQueue()
	for _, a := range []*LeaseWaiter{warm("cold/0", nil), warm("old/0", Warmth{"web": 5}), warm("new/0", Warmth{"web": 9, "api": 3}), warm("other/0", Warmth{"x": 99})} {
		queue.Add(a)
	}
	f.Submit("d1", "web")
	if got := lease(f, queue, queue.Take(f.FSM.View())); got["new/0"] != "web" || len(got) != 1 {
		t.Errorf("the first job went to %v, want the worker that built the app last", got)
	}
	f.Submit("d2", "api")
	if got := lease(f, queue, queue.Take(f.FSM.View())); got["cold/0"] != "api" || len(got) != 1 {
		t.Errorf("a job of an app that nobody here has built went to %v, want who has waited longest", got)
	}
	// More jobs than workers: those whose turn it is go, to whoever is warm for them.
	for i, app := range []string{"x", "y", "z"} {
		f.Submit(fmt.Sprint("e", i), app)
	}
	if got := lease(f, queue, queue.Take(f.FSM.View())); got["other/0"] != "x" || got["old/0"] != "y" || len(got) != 2 {
		t.Errorf("leased %v, want the first two jobs", got)
	}
}

// Whatever workers have built, as many jobs begin as without that knowledge, and the same ones.
func TestNoJobWaitsForAWarmWorker(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := teststate.New(t)
		queue := NewLeaseQueue()
		free, waiting := map[string]bool{}, 0
		for step := range rapid.IntRange(1, 12).Draw(t, "steps") {
			for i := range rapid.IntRange(0, 4).Draw(t, "jobs") {
				app := fmt.Sprintf("app-%d-%d", step, i)
				f.Submit(fmt.Sprintf("d-%d-%d", step, i), app)
				free[app] = true
			}
			for i := range rapid.IntRange(0, 4).Draw(t, "slots") {
				known := rapid.MapOf(rapid.SampledFrom(append([]string{"none"}, keys(free)...)), rapid.Uint64Range(1, 9)).Draw(t, "warm")
				queue.Add(warm(fmt.Sprintf("w%d/%d", step, i), known))
				waiting++
			}
			want := min(len(free), waiting)
			first := map[string]bool{} // by who must go
			for _, d := range f.FSM.View().Buildable()[:want] {
				first[d.App] = true
			}
			got := lease(f, queue, queue.Take(f.FSM.View()))
			if len(got) != want {
				t.Fatalf("%d jobs began, %d could", len(got), want)
			}
			for worker, app := range got {
				if !first[app] {
					t.Fatalf("%s got %s before its turn", worker, app)
				}
				delete(free, app)
			}
			waiting -= want
		}
	})
}

func keys(m map[string]bool) (out []string) {
	for i := range 100 {
		for j := range 4 {
			if app := fmt.Sprintf("app-%d-%d", i, j); m[app] {
				out = append(out, app)
			}
		}
	}
	return out
}

func TestWarmSlotsAreSharedAmongJobs(t *testing.T) {
	for name, c := range map[string]struct {
		slots []*LeaseWaiter
		want  picks
	}{
		"a cold job takes no warm slot": {[]*LeaseWaiter{warm("a/0", Warmth{"api": 1}), warm("b/0", nil)}, picks{"a/0": "api", "b/0": ""}},
		"the first of equals, and then the next": {
			[]*LeaseWaiter{warm("cold/0", nil), warm("a/0", Warmth{"web": 9, "api": 9}), warm("b/0", Warmth{"web": 9, "api": 1})},
			picks{"a/0": "web", "b/0": "api"},
		},
	} {
		f := teststate.New(t)
		f.Submit("web", "web")
		f.Submit("api", "api")
		if got := take(f, queueOf(c.slots...)); !maps.Equal(got, c.want) {
			t.Errorf("%s: took %v, want %v", name, got, c.want)
		}
	}
}
