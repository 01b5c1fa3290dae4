package control

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// submit adds a deployment that a worker is to build, of an app that it makes if needed.
func (f *population) submit(id, app string) {
	if _, ok := f.fsm.View().App(app); !ok {
		spec := starling.App{Name: app, Source: starling.SourceSpec{Git: "https://example.org/" + app}, Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out"}, Deploy: starling.DeploySpec{Run: []string{"web"}}}
		if err := f.apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: spec}); err != nil {
			f.t.Fatalf("%v", err)
		}
	}
	sha := strings.Repeat("0", 40-len(fmt.Sprintf("%x", id))) + fmt.Sprintf("%x", id)
	if err := f.apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: app, SHA: sha, Regions: []string{"east"}}); err != nil {
		f.t.Fatalf("%v", err)
	}
}

// lease grants a batch its leases, as an entry of the log does, and returns the jobs by worker.
func (f *population) lease(queue *LeaseQueue, batch []*LeaseWaiter) map[string]string {
	apps := map[string]string{}
	for _, a := range batch {
		if err := f.apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: a.Worker, Holding: a.Holding, Deployment: a.Pick}); err != nil {
			f.t.Fatalf("%v", err)
		}
		for _, d := range f.fsm.View().BuiltBy(a.Worker) {
			apps[a.Worker] = d.App
		}
	}
	queue.Done(batch)
	return apps
}

func warm(worker string, warmth Warmth) *LeaseWaiter {
	a := NewLeaseWaiter(worker, nil, false)
	a.Warm = warmth
	return a
}

func TestJobsGoToWhoHasBuiltTheApp(t *testing.T) {
	f := newPopulation(t, 100)
	queue := NewLeaseQueue()
	for _, a := range []*LeaseWaiter{warm("cold/0", nil), warm("old/0", Warmth{"web": 5}), warm("new/0", Warmth{"web": 9, "api": 3}), warm("other/0", Warmth{"x": 99})} {
		queue.Add(a)
	}
	f.submit("d1", "web")
	if got := f.lease(queue, queue.Take(f.fsm.View())); got["new/0"] != "web" || len(got) != 1 {
		t.Errorf("the first job went to %v, want the worker that built the app last", got)
	}
	f.submit("d2", "api")
	if got := f.lease(queue, queue.Take(f.fsm.View())); got["cold/0"] != "api" || len(got) != 1 {
		t.Errorf("a job of an app that nobody here has built went to %v, want who has waited longest", got)
	}
	// More jobs than workers: those whose turn it is go, to whoever is warm for them.
	for i, app := range []string{"x", "y", "z"} {
		f.submit(fmt.Sprint("e", i), app)
	}
	if got := f.lease(queue, queue.Take(f.fsm.View())); got["other/0"] != "x" || got["old/0"] != "y" || len(got) != 2 {
		t.Errorf("leased %v, want the first two jobs", got)
	}
}

// Whatever workers have built, as many jobs begin as without that knowledge, and the same ones.
func TestNoJobWaitsForAWarmWorker(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newPopulation(t, 100)
		queue := NewLeaseQueue()
		free, waiting := map[string]bool{}, 0
		for step := range rapid.IntRange(1, 12).Draw(t, "steps") {
			for i := range rapid.IntRange(0, 4).Draw(t, "jobs") {
				app := fmt.Sprintf("app-%d-%d", step, i)
				f.submit(fmt.Sprintf("d-%d-%d", step, i), app)
				free[app] = true
			}
			for i := range rapid.IntRange(0, 4).Draw(t, "slots") {
				known := rapid.MapOf(rapid.SampledFrom(append([]string{"none"}, keys(free)...)), rapid.Uint64Range(1, 9)).Draw(t, "warm")
				queue.Add(warm(fmt.Sprintf("w%d/%d", step, i), known))
				waiting++
			}
			want := min(len(free), waiting)
			first := map[string]bool{} // by who must go
			for _, d := range f.fsm.View().Buildable()[:want] {
				first[d.App] = true
			}
			got := f.lease(queue, queue.Take(f.fsm.View()))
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

func TestOnlyTheBuilderSetsAnAppsCache(t *testing.T) {
	f := newPopulation(t, 100)
	r := NewLeaderState(LeaderConfig{Region: "east"}, f.now)
	f.submit("d1", "web")
	f.submit("d2", "api")
	queue := NewLeaseQueue()
	queue.Add(warm("w1/0", Warmth{"web": 1}))
	queue.Add(warm("w2/0", Warmth{"api": 1}))
	f.lease(queue, queue.Take(f.fsm.View()))
	web, _ := f.fsm.View().Deployment("d1")
	good := rpc.BuildCache{App: "web", Deployment: "d1", Lease: web.Lease, Index: starling.DigestOf([]byte("index"))}
	if err := r.SavedCache(f.fsm.View(), "w1", good); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("before the build has succeeded: %v", err)
	}
	art := starling.Artifact{Digest: starling.DigestOf([]byte("artifact")), Bytes: 1, Files: 1, Chunks: 1}
	if err := f.apply(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: "d1", Lease: web.Lease, Artifact: art}); err != nil {
		t.Fatal(err)
	}
	v := f.fsm.View()
	for name, bad := range map[string]func(c *rpc.BuildCache) string{
		"another worker": func(*rpc.BuildCache) string { return "w2" },
		"another app":    func(c *rpc.BuildCache) string { c.App = "api"; return "w1" },
		"another build":  func(c *rpc.BuildCache) string { c.Deployment = "d2"; return "w1" },
		"another lease":  func(c *rpc.BuildCache) string { c.Lease++; return "w1" },
		"no lease":       func(c *rpc.BuildCache) string { c.Lease = 0; return "w1" },
	} {
		c := good
		worker := bad(&c)
		if err := r.SavedCache(v, worker, c); !errors.Is(err, starling.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := r.CacheFor(&web.Spec); got != (rpc.BuildCache{}) {
		t.Errorf("a refused cache counts: %+v", got)
	}
	if err := r.SavedCache(v, "w1", good); err != nil {
		t.Fatal(err)
	}
	if got := r.CacheFor(&web.Spec); got != good {
		t.Errorf("the app's cache is %+v", got)
	}
	again := web.Spec
	again.DeletedAt = f.now.Add(1)
	if got := r.CacheFor(&again); got != (rpc.BuildCache{}) {
		t.Errorf("an app got the cache of the one before it that had its name: %+v", got)
	}
}
