package worker

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker/buildcache"
)

// The sizes are far from any real free space, which other processes change.
func TestRestoreRemovesBasesAndCheckoutsOnlyIfSpaceIsShort(t *testing.T) {
	for cacheBytes, wantKept := range map[int64]int{1: 1, 1 << 55: 0} {
		a := newCopiedApp(t, 1, 10_000)
		a.update(t)
		a.worker.checkouts.idle = []*keptCheckout{{key: checkoutKey{app: "other"}, used: time.Now()}}
		a.worker.cfg.OpenCache = func(envelope []byte) ([]byte, error) { return envelope, nil }
		listing, err := buildcache.StoreListing(t.Context(), &buildcache.Listing{}, a.blobs)
		noError(t, err)
		index, err := json.Marshal(buildcache.Index{App: "hello", Listing: listing, Bytes: cacheBytes})
		noError(t, err)
		job := jobFor(a.source.dir, "", "true")
		job.Cache.Index, job.App.Build.DiskMB = starling.DigestOf(index), 1<<40
		noError(t, a.blobs.Put(t.Context(), job.Cache.Index, index))

		_, err = a.worker.restoreCache(t.Context(), job, workspace{dir: t.TempDir(), cache: t.TempDir()}, nil)
		if wantKept > 0 {
			noError(t, err)
		} else if _, low := errors.AsType[*diskLowError](err); !low {
			t.Errorf("got %v, want a lack of disk space", err)
		}
		if bases, checkouts := a.count(t, basesDir), len(a.worker.checkouts.idle); bases != wantKept || checkouts != wantKept {
			t.Errorf("cache of %d bytes: %d apps have bases and %d a checkout, want %d", cacheBytes, bases, checkouts, wantKept)
		}
	}
}
