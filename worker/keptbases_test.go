package worker

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const helloBases = basesDir + "/hello"

// observedCaches records a worker's downloads and the base of its last manifest.
type observedCaches struct {
	*blobcache.Region
	downloaded   atomic.Int64
	manifestBase starling.Digest
}

func (c *observedCaches) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	data, err := c.Region.Chunk(ctx, d, buf)
	c.downloaded.Add(int64(len(data)))
	return data, err
}

func (c *observedCaches) UploadManifest(ctx context.Context, d starling.Digest, envelope, base []byte) error {
	c.manifestBase = starling.DigestOf(base)
	return c.Region.UploadManifest(ctx, d, envelope, base)
}

func TestWarmWorkerDownloadsNoBases(t *testing.T) {
	a, caches := newCopiedApp(t, 4, 1<<20), &observedCaches{Region: realCaches(t, 1)}
	a.worker.cfg.Blobs, a.worker.cfg.Artifacts = caches, caches
	update := func(what string, downloads bool) {
		running := a.running
		a.update(t)
		received, sent := caches.downloaded.Swap(0), a.leader.completed.NewBytes
		t.Logf("%s: %d bytes received, %d sent", what, received, sent)
		if (received > 0) != downloads || sent > 1000 || caches.manifestBase != running {
			t.Errorf("%s: want downloads: %v, and base %s; the manifest's is %s", what, downloads, running, caches.manifestBase)
		}
	}
	a.update(t)
	chunks := a.count(t, helloBases)
	update("warm", false)
	files, err := filepath.Glob(filepath.Join(a.cfg.DataDir, helloBases, "*"))
	noError(t, err)
	for _, name := range files {
		noError(t, os.WriteFile(name, []byte("damaged"), 0o600))
	}
	update("damaged", true)
	update("repaired", false)
	if n := a.count(t, helloBases); n != chunks+1 {
		t.Errorf("%d chunks are kept for two releases of %d that differ in one", n, chunks)
	}
}

func TestOnlyChangesOfALargeArtifactAreKept(t *testing.T) {
	a := newCopiedApp(t, 5, 1<<20)
	a.worker.bases.buildBytes = starling.MaxChunkBytes
	for want := range 2 {
		if a.update(t); a.count(t, helloBases) != want {
			t.Errorf("%d chunks are kept, want %d", a.count(t, helloBases), want)
		}
	}
}

func TestKeptBasesAreRemoved(t *testing.T) {
	for name, remove := range map[string]func(*copiedApp){
		"deleted app": func(a *copiedApp) { a.report(t, rpc.WorkerDiskResponse{Deleted: []string{"hello"}}) },
		"full disk":   func(a *copiedApp) { a.worker.bases.minFree = 1 << 60; a.worker.makeRoom() },
		"size limit":  func(a *copiedApp) { a.worker.bases.maxBytes = 1; a.update(t) },
	} {
		a := newCopiedApp(t, 1, 10_000)
		a.update(t)
		before := a.count(t, helloBases)
		if remove(a); before != 1 || a.count(t, basesDir) != 0 {
			t.Errorf("%s: %d chunks before, %d apps after", name, before, a.count(t, basesDir))
		}
	}
}
