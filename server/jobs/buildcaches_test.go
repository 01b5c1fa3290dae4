package jobs_test

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// What a worker has saved is told with the app's next job, also by the next leader once workers have asked it for jobs.
func TestJobsTellWhereTheCacheIs(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Elect()
	w1, w2 := servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker)), servertest.ClientOf(b.Server, servertest.Node("us", "w2", starling.RoleWorker))
	next := func(id string, by *rpc.Client, caches ...rpc.BuildCache) *rpc.Job {
		t.Helper()
		b.Submit(id, "web", starling.Digest{})
		job, err := by.Lease(t.Context(), rpc.LeaseRequest{Refs: true, Caches: caches})
		if err != nil || job == nil || job.Deployment != id {
			t.Fatalf("%+v, %v", job, err)
		}
		return job
	}
	end := func(id string) {
		b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
	}

	job := next("d1", w1)
	if job.Cache != (rpc.BuildCache{}) {
		t.Errorf("the first build has a cache: %+v", job.Cache)
	}
	if err := servertest.Complete(t, b, w1, job, job.SHA); err != nil {
		t.Fatal(err)
	}
	saved := rpc.BuildCache{App: "web", Deployment: "d1", Lease: job.Lease, Index: starling.DigestOf([]byte("index"))}
	if err := w2.SavedCache(t.Context(), saved); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("a worker that has not built it: %v", err)
	}
	if err := w1.SavedCache(t.Context(), saved); err != nil {
		t.Fatal(err)
	}
	end("d1")
	if job = next("d2", w2); job.Cache != saved {
		t.Errorf("the second build has %+v", job.Cache)
	}
	end("d2")

	b.Depose()
	b.Elect()
	forged := rpc.BuildCache{App: "web", Deployment: "d2", Lease: job.Lease, Index: saved.Index}
	if job = next("d3", w2, forged); job.Cache != (rpc.BuildCache{}) {
		t.Errorf("a new leader believes in the cache of a build that did not succeed: %+v", job.Cache)
	}
	end("d3")
	if job = next("d4", w1, saved); job.Cache != saved {
		t.Errorf("the new leader tells %+v", job.Cache)
	}
}
