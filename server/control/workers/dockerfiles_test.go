package workers

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func submitDockerfile(f *teststate.Region, id, app, repository string) {
	spec := starling.App{Name: app, Source: starling.SourceSpec{Git: "https://example.org/" + repository}, Build: &starling.BuildSpec{Dockerfile: "Dockerfile"}}
	if err := f.Apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: spec}); err != nil {
		f.T.Fatalf("%v", err)
	}
	f.Submit(id, app)
}

// dockerfileQueue returns a queue in which every worker but "unable" builds Dockerfiles.
func dockerfileQueue(slots ...*LeaseWaiter) *LeaseQueue {
	queue := queueOf(slots...)
	queue.BuildsDockerfiles = func(worker string) bool { return worker != "unable" }
	queue.HasBuildKit = func(worker string) bool { return worker == "buildkit" }
	return queue
}

func TestDockerfilePrefersTheWorkerWithItsLayers(t *testing.T) {
	f := teststate.New(t)
	submitDockerfile(f, "d1", "web", "web")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(f.Apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "last/0", Deployment: "d1", Images: true}))
	d, _ := f.FSM.View().Deployment("d1")
	must(f.Apply(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: d.ID, Lease: d.Lease, Artifact: starling.Artifact{Digest: starling.DigestOf(nil)}}))
	must(f.Apply(raftfsm.TypeFinish, raftfsm.Finish{ID: d.ID, Phase: starling.PhaseCancelled}))
	f.Submit("d2", "web")
	full := Warmth{}
	for i := range rpc.MaxBuildCaches {
		full[fmt.Sprint("app", i)] = 1
	}
	for name, c := range map[string]struct {
		last *LeaseWaiter
		want string
	}{
		"reported":              {warm("last/1", Warmth{"web": d.Lease}), "last/1"},
		"evicted":               {warm("last/1", nil), "earlier/0"},
		"asked while it built":  {NewLeaseWaiter("last/1", []string{"d1"}, false), "last/1"},
		"too many apps to list": {warm("last/1", full), "last/1"},
	} {
		queue := dockerfileQueue(warm("unable/0", Warmth{"web": 99}), warm("cold/0", nil), warm("earlier/0", Warmth{"web": 1}), c.last)
		if got := queue.Take(f.FSM.View())[0].Worker; got != c.want {
			t.Errorf("%s: went to %s, want %s", name, got, c.want)
		}
	}
}

func TestDockerfilePrefersBuildKitToCachedLayers(t *testing.T) {
	f := teststate.New(t)
	submitDockerfile(f, "d1", "web", "web")
	if got := dockerfileQueue(warm("buildah/0", Warmth{"web": 9}), warm("buildkit/0", nil), warm("other/0", nil)).Take(f.FSM.View())[0].Worker; got != "buildkit/0" {
		t.Errorf("went to %s", got)
	}
}

func TestWaitingDockerfileDoesNotUseItsRepositorysTurn(t *testing.T) {
	f := teststate.New(t)
	submitDockerfile(f, "d1", "image", "shop")
	f.Submit("d2", "shop")
	f.Submit("d3", "tools")
	if got := dockerfileQueue(warm("unable/0", nil)).Take(f.FSM.View())[0].Pick; got != "d2" {
		t.Errorf("picked %s, want d2", got)
	}
}

func BenchmarkWaitingDockerfiles(b *testing.B) {
	f, queue := teststate.New(b), dockerfileQueue()
	for i := range 5000 {
		name := fmt.Sprint("a", i)
		submitDockerfile(f, name, name, name)
	}
	for i := range 100 {
		queue.Add(warm(fmt.Sprint("unable/", i), nil))
	}
	for b.Loop() {
		queue.Take(f.FSM.View())
	}
}

func TestBuildKitIsNotAssumed(t *testing.T) {
	if r := newRegion(t); r.board.HasBuildKit("a") || r.board.HasBuildKit("unknown") {
		t.Error("a worker has BuildKit without a report")
	}
}

func TestOnlyBuildsOfADockerfileLeaveLayers(t *testing.T) {
	for name, c := range map[string]struct {
		dockerfile, finished bool
		want                 string
	}{
		"a finished Dockerfile":  {true, true, "last/1"},
		"a cancelled Dockerfile": {true, false, "other/0"},
		"a finished command":     {false, true, "other/0"},
	} {
		r := newRegion(t)
		if c.dockerfile {
			r.useDockerfile()
		}
		r.submit()
		r.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "last/0", Deployment: "d1", Images: true})
		if d, _ := r.FSM.View().Deployment("d1"); c.finished {
			r.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: d.ID, Lease: d.Lease, Artifact: starling.Artifact{Digest: starling.Digest{1}}})
		}
		r.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled})
		submitDockerfile(r.Region, "d2", "web", "web")
		if got := take(r.Region, dockerfileQueue(askOf("other/0", "d1"), askOf("last/1", "d1"))); got[c.want] != "d2" {
			t.Errorf("after %s: took %v, want %s", name, got, c.want)
		}
	}
}
