package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/control/placement"
)

func TestWhyNamesBrokenCachesOfAnotherRegion(t *testing.T) {
	r := LeaderState{Dirs: neighbours.NewDirectories()}
	d := &starling.Deployment{Artifact: starling.Digest{1}, Regions: []starling.Placing{{Name: "eu"}}}
	for _, broken := range [][]starling.BrokenNode{nil, {{Node: "c", Region: "eu", Fault: starling.FaultDiskFull}}, nil} {
		r.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", BlockingCaches: broken}}, time.Unix(1, 0))
		if why := r.whyCaches(d); len(why) != len(broken) {
			t.Errorf("%q for %v", why, broken)
		}
	}
}

func TestWhyNamesBrokenCachesOfItsOwnRegion(t *testing.T) {
	r := LeaderState{Caches: placement.NewCacheBoard(), Conf: LeaderConfig{Region: "us"}}
	r.Caches.SetMembers([]starling.Node{teststate.Node("us", "c", starling.RoleCache)})
	d := &starling.Deployment{Artifact: starling.Digest{1}, Regions: []starling.Placing{{Name: "us"}}}
	for fault, lines := range map[starling.NodeFault]int{"": 0, starling.FaultDiskReadOnly: 1} {
		if err := r.Caches.Record(rpc.CacheReport{Name: "c", Fault: fault}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
		if why := r.whyCaches(d); len(why) != lines {
			t.Errorf("%q for the fault %q", why, fault)
		}
	}
}
