package workers

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestOnlyTheBuilderSetsAnAppsCache(t *testing.T) {
	f := teststate.New(t)
	b := NewBuildCacheBoard("east")
	f.Submit("d1", "web")
	f.Submit("d2", "api")
	queue := NewLeaseQueue()
	queue.Add(warm("w1/0", Warmth{"web": 1}))
	queue.Add(warm("w2/0", Warmth{"api": 1}))
	lease(f, queue, queue.Take(f.FSM.View()))
	web, _ := f.FSM.View().Deployment("d1")
	good := rpc.BuildCache{App: "web", Deployment: "d1", Lease: web.Lease, Index: starling.DigestOf([]byte("index"))}
	if err := b.Record(f.FSM.View(), "w1", good); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("before the build has succeeded: %v", err)
	}
	art := starling.Artifact{Digest: starling.DigestOf([]byte("artifact")), Bytes: 1, Files: 1, Chunks: 1}
	if err := f.Apply(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: "d1", Lease: web.Lease, Artifact: art}); err != nil {
		t.Fatal(err)
	}
	v := f.FSM.View()
	for name, bad := range map[string]func(c *rpc.BuildCache) string{
		"another worker": func(*rpc.BuildCache) string { return "w2" },
		"another app":    func(c *rpc.BuildCache) string { c.App = "api"; return "w1" },
		"another build":  func(c *rpc.BuildCache) string { c.Deployment = "d2"; return "w1" },
		"another lease":  func(c *rpc.BuildCache) string { c.Lease++; return "w1" },
		"no lease":       func(c *rpc.BuildCache) string { c.Lease = 0; return "w1" },
	} {
		c := good
		worker := bad(&c)
		if err := b.Record(v, worker, c); !errors.Is(err, starling.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := b.Newest(&web.Spec); got != (rpc.BuildCache{}) {
		t.Errorf("a refused cache counts: %+v", got)
	}
	if err := b.Record(v, "w1", good); err != nil {
		t.Fatal(err)
	}
	if got := b.Newest(&web.Spec); got != good {
		t.Errorf("the app's cache is %+v", got)
	}
	again := web.Spec
	again.DeletedAt = f.Now.Add(1)
	if got := b.Newest(&again); got != (rpc.BuildCache{}) {
		t.Errorf("an app got the cache of the one before it that had its name: %+v", got)
	}
}
