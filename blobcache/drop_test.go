package blobcache

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDropSparesWhatIsPinnedOrPromised(t *testing.T) {
	n := newNetwork(t, false)
	stores, _, nodes := startCaches(n, "eu", 3)
	as := func(role starling.Role, region string) *Region {
		id := starling.Identity{Cluster: worker.Cluster, Region: region, Name: "x", Roles: []starling.Role{role}}
		return NewRegion(n.client(id), func() []starling.Node { return nodes }, 2)
	}
	own, ctx := as(starling.RoleServer, "eu"), within(t, time.Minute)
	var all []starling.Digest
	for i := range 3 {
		d, data := chunkOf(t, i, 1000)
		all = append(all, d)
		for _, s := range stores {
			if err := s.Put(ctx, d, data); err != nil {
				t.Fatal(err)
			}
		}
	}
	plain, pinned, promised := all[0], all[1], all[2]
	for _, r := range []*Region{as(starling.RoleWorker, "eu"), as(starling.RoleServer, "us")} {
		if err := r.Drop(ctx, all, 0); err == nil || len(holders(stores, plain)) != 3 {
			t.Fatalf("somebody else than the region's servers drops: %v", err)
		}
	}
	owner := starling.DigestOf([]byte("artifact"))
	stores["eu-0"].Pin(owner, []starling.Digest{pinned})
	if _, err := as(starling.RoleWorker, "eu").Missing(ctx, []starling.Digest{promised}); err != nil {
		t.Fatal(err)
	}
	err := own.Drop(ctx, all, time.Hour)
	if err == nil || len(holders(stores, plain)) != 0 || len(holders(stores, pinned)) != 1 || len(holders(stores, promised)) == 0 {
		t.Fatalf("held by %v, %v, %v: %v", holders(stores, plain), holders(stores, pinned), holders(stores, promised), err)
	}
	stores["eu-0"].Pin(owner, nil)
	if err := own.Drop(ctx, all, 0); err != nil {
		t.Fatal(err)
	}
	for name, s := range stores {
		if u := s.Usage(); u.UsedBytes != 0 || u.Lost != 0 {
			t.Errorf("%s: %+v", name, u)
		}
	}
}
