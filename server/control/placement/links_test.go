package placement

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLinksOfCachesAreMerged(t *testing.T) {
	b, now := NewCacheBoard(), time.Unix(1, 0)
	var caches []starling.Node
	for i, l := range []rpc.CacheLink{
		{From: "us", RTT: 150 * time.Millisecond, Loss: 0.5, BytesPerSecond: 10, Bytes: 1, Connections: 8, Active: true},
		{From: "us", RTT: 170 * time.Millisecond, BytesPerSecond: 20, Bytes: 2, Connections: 4, Active: true},
		{From: "us", BytesPerSecond: 40, Bytes: 4},
	} {
		name := fmt.Sprint("c", i)
		caches = append(caches, starling.Node{Name: name, Addr: name, Alive: true, Roles: []starling.Role{starling.RoleCache}})
		b.SetMembers(caches)
		if err := b.Record(rpc.CacheReport{Name: name, Links: []rpc.CacheLink{l, l, {From: "eu"}}}, now); err != nil {
			t.Fatal(err)
		}
	}
	want := starling.RegionLink{From: "us", To: "eu", RTTMS: 160, Loss: 0.25, BytesPerSecond: 30, Bytes: 7, Connections: 12, Active: true}
	check := func(when string) {
		t.Helper()
		if got := b.Links("eu", now); len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	check("during a transfer")
	now = now.Add(linkActiveFor)
	want.Active, want.BytesPerSecond = false, 70
	check("without recent reports")
	caches[2].Alive = false
	b.SetMembers(caches)
	want.Bytes, want.BytesPerSecond = 3, 30
	check("after a cache failed")
}
