package control

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestAMirrorWithAnyRecordIsNotEmpty(t *testing.T) {
	if !EmptyMirror(&starling.Mirror{Home: "east", Index: 7}) {
		t.Error("one without records is not empty")
	}
	for _, m := range []starling.Mirror{
		{Deployments: []*starling.Deployment{{}}}, {Goals: []*starling.Goal{{}}}, {Artifacts: []*starling.Artifact{{}}},
		{Releases: []*starling.Release{{}}}, {Tokens: []*starling.Token{{}}}, {SignOuts: []*starling.SignOut{{}}},
		{Takeovers: []*starling.Takeover{{}}}, {Secrets: []*starling.Secret{{}}}, {Discards: []*starling.Discard{{}}},
	} {
		for _, m.Apps = range [][]*starling.App{nil, {{}}} {
			if EmptyMirror(&m) {
				t.Errorf("%+v is empty", m)
			}
		}
	}
}

func TestLearnTellsNewsFromRecordsToCommit(t *testing.T) {
	w := newWorld(t, 0)
	directory := rpc.Directory{Region: "west", Servers: []starling.Node{teststate.Node("west", "s1", starling.RoleServer)}}
	const cursor = 5
	for _, c := range []struct {
		name        string
		mirror      starling.Mirror
		news, worth bool
	}{
		{"the first batch, without records", starling.Mirror{Index: 6}, true, false},
		{"new records", starling.Mirror{Index: 6, Apps: []*starling.App{{}}}, false, true},
		{"known records", starling.Mirror{Index: 5, Apps: []*starling.App{{}}}, false, false},
	} {
		if news, worth := w.leader.Learn(rpc.MirrorBatch{Mirror: c.mirror, Directory: directory}, cursor, w.Now); news != c.news || worth != c.worth {
			t.Errorf("%s: news %v, worth %v", c.name, news, worth)
		}
	}
}

func TestABatchDescribesItsRegion(t *testing.T) {
	w := newWorld(t, 3)
	d := w.lease(w.submit(raftfsm.Submit{App: "web"}))
	draft := rpc.Draft{Head: testArtifact("page").Digest, Pages: 1}
	w.check(w.leader.Drafts.Record(d.ID, rpc.HeartbeatRequest{Lease: d.Lease, Draft: draft}, w.Now))
	b := w.leader.Batch(w.view(), 0)
	if len(b.Drafts) != 1 || b.Drafts[0].Draft != draft {
		t.Errorf("the drafts are %+v", b.Drafts)
	}
	want := rpc.Directory{Region: "east", Caches: w.members[:1], Servers: w.members[1:2], Workers: 1, Machines: 3}
	if !reflect.DeepEqual(b.Directory, want) {
		t.Errorf("got %+v, want %+v", b.Directory, want)
	}
	w.leader.IdleSlots.Store(4)
	if got := w.leader.Batch(w.view(), 0).Directory.IdleWorkers; got != 1 {
		t.Errorf("%d of 1 workers are idle", got)
	}
	w.check(w.leader.CacheReport(rpc.CacheReport{Name: "c1", Fault: starling.FaultDiskReadOnly}, w.Now))
	if got := w.leader.Batch(w.view(), 0).Directory.BlockingCaches; len(got) != 1 {
		t.Errorf("the blocking caches are %+v", got)
	}
}

func TestADirectoryHasAtMost32ServersAnd256Caches(t *testing.T) {
	w := newWorld(t, 0)
	var members []starling.Node
	for i := range 300 {
		members = append(members, teststate.Node("east", fmt.Sprint("n", 100+i), starling.RoleServer, starling.RoleCache))
	}
	w.leader.SetMembers(members)
	if d := w.leader.Batch(w.view(), 0).Directory; len(d.Servers) != 32 || len(d.Caches) != 256 {
		t.Errorf("it has %d servers and %d caches", len(d.Servers), len(d.Caches))
	}
}
