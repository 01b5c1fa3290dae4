package blobcache

import (
	"reflect"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestShortage(t *testing.T) {
	const gib = 1 << 30
	free := func(n int64) Disk { return Disk{Known: true, FreeBytes: n * gib} }
	for name, c := range map[string]struct {
		used, pinned int64 // of 100 GiB
		disk         Disk
		want         *rpc.Shortage
	}{
		"at its bound, with much to evict": {100, 50, free(1), nil},
		"on a small disk, half empty":      {10, 10, free(10), nil},
		"on a disk that does not tell":     {10, 10, Disk{}, nil},
		"mostly pinned":                    {100, 95, free(500), &rpc.Shortage{}},
		"all pinned":                       {100, 100, free(500), &rpc.Shortage{Full: true}},
		"the disk ends before the bound":   {50, 49, free(2), &rpc.Shortage{Disk: true}},
		"a full disk, with much to evict":  {50, 1, free(2), nil},
		"others have filled the disk":      {0, 0, free(0), &rpc.Shortage{Full: true, Disk: true}},
		"over a quota":                     {1, 1, Disk{Known: true, FreeBytes: 500 * gib, Refuses: true}, &rpc.Shortage{Full: true, Disk: true}},
	} {
		u := Usage{MaxBytes: 100 * gib, UsedBytes: c.used * gib, PinnedBytes: c.pinned * gib, Disk: c.disk}
		if got := u.Shortage(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestPinnedBytesFollowPinsAndLosses(t *testing.T) {
	x := newIndex(1000)
	a, b, one, two := starling.Digest{1}, starling.Digest{2}, starling.Digest{3}, starling.Digest{4}
	for i, step := range []struct {
		do   func()
		want int64
	}{
		{func() { x.insert(blob{key: key{digest: a}, bytes: 1}) }, 0},
		{func() { x.pin(one, []starling.Digest{a, b}) }, 1},
		{func() { x.insert(blob{key: key{digest: b}, bytes: 10}) }, 11},
		{func() { x.insert(blob{key: key{digest: b}, bytes: 20}) }, 21},
		{func() { x.pin(two, []starling.Digest{b}) }, 21},
		{func() { x.pin(one, nil) }, 20},
		{func() { x.lose(key{digest: a}) }, 20},
		{func() { x.lose(key{digest: b}) }, 0},
		{func() { x.pin(two, nil) }, 0},
	} {
		if step.do(); x.usage().PinnedBytes != step.want {
			t.Fatalf("step %d: %+v, want %d pinned", i, x.usage(), step.want)
		}
	}
}
