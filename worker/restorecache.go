package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker/buildcache"
)

// The timeout of a restore is the duration of a build without a cache, clamped to these bounds. An abandoned restore
// thus wastes at most the time of one such build.
const (
	restoreAtLeast = 5 * time.Second
	restoreAtMost  = 3 * time.Minute
	restoreUnknown = time.Minute // if that duration is unknown
)

// prepare checks out the job's commit and concurrently restores the app's build cache if necessary. cold reports
// whether the build starts with an empty cache.
func (w *Worker) prepare(ctx context.Context, job *rpc.Job, ws workspace, out *buildLog) (got commit, cold bool, err error) {
	restoring, stop := context.WithCancel(ctx)
	defer stop()
	var beside sync.WaitGroup
	beside.Go(func() { cold = w.warmUp(restoring, job, ws, out) })
	if got, err = w.checkout(ctx, job, ws, out); err != nil {
		stop()
	}
	beside.Wait()
	return got, cold, err
}

// warmUp restores the app's newest saved cache if the local one is empty or outdated. A failure only makes the build
// slower.
func (w *Worker) warmUp(ctx context.Context, job *rpc.Job, ws workspace, out *buildLog) (cold bool) {
	entries, err := os.ReadDir(ws.cache)
	if err != nil {
		return false
	}
	cold = len(entries) == 0
	if ws.docker != nil || job.Cache.Index.IsZero() || w.cfg.OpenCache == nil || w.cfg.Artifacts == nil || !cold && w.states.lease(job.App.Name) >= job.Cache.Lease {
		return cold
	}
	var had *buildcache.Listing
	if !cold {
		state, err := w.states.read(job.App.Name)
		if err != nil {
			w.log.Debug("it is not known what a build cache holds", "app", job.App.Name, "err", err)
		}
		had = state.listing
	}
	began := time.Now()
	bytes, err := w.restoreCache(ctx, job, ws, had)
	switch {
	case err == nil && bytes == 0:
		return cold
	case err == nil:
		out.printf("restored the build cache, %d MB, in %s", bytes>>20, time.Since(began).Round(time.Millisecond))
		return false
	case ctx.Err() == nil:
		begins := "an empty cache"
		if !cold {
			begins = "an older cache"
		}
		out.printf("the build starts with %s: %v", begins, err)
		w.log.Warn("a build cache could not be restored", "app", job.App.Name, "index", job.Cache.Index, "err", err)
	}
	return cold
}

// spare returns the directory that stages a restored cache, and holds the replaced one until the build ends. It is
// outside the workspace, since two caches could use up the build's disk limit.
func (w workspace) spare() string { return w.dir + ".cache" }

// errSlowRestore is the cause of a restore's timeout.
var errSlowRestore = errors.New("restoring the saved cache took longer than it would save")

// outdatedShare is the fraction of the newest cache that the local one must lack to be replaced. Below it, recompiling
// the difference is as fast.
const outdatedShare = 1. / 8

// restoreCache replaces the local cache with the saved one and returns its size, or 0 if it keeps the local one. had
// lists the local cache, and is nil if that is empty or was never saved.
func (w *Worker) restoreCache(ctx context.Context, job *rpc.Job, ws workspace, had *buildcache.Listing) (bytes int64, err error) {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	patience := time.AfterFunc(restoreUnknown, func() { giveUp(errSlowRestore) })
	defer patience.Stop()
	x, err := w.openIndex(ctx, job)
	if err != nil {
		return 0, preferCause(ctx, err)
	}
	if x.ColdMS > 0 {
		patience.Reset(min(max(time.Duration(x.ColdMS)*time.Millisecond, restoreAtLeast), restoreAtMost))
	}
	listing, err := buildcache.FetchListing(ctx, x, w.cfg.Artifacts)
	if err != nil {
		return 0, preferCause(ctx, err)
	}
	if had != nil && w.states.lease(job.App.Name) >= x.Begun && float64(listing.Lacks(had)) < outdatedShare*float64(x.Bytes) {
		return 0, nil
	}
	if err := w.makeRoomFor(ws.dir, x.Bytes); err != nil {
		return 0, err
	}
	if err := os.Mkdir(ws.spare(), 0o700); err != nil {
		return 0, err
	}
	fresh := filepath.Join(ws.spare(), "new")
	err = buildcache.Restore(ctx, fresh, listing, w.cfg.Artifacts)
	if err == nil && !ws.temporary {
		err = w.states.forget(job.App.Name)
	}
	if err == nil { // rename, so that a crash leaves no partial cache and the build does not wait for the old one's removal
		err = errors.Join(os.Rename(ws.cache, filepath.Join(ws.spare(), "old")), os.Rename(fresh, ws.cache))
	}
	if err != nil {
		return 0, errors.Join(preferCause(ctx, err), removeTree(fresh), os.MkdirAll(ws.cache, 0o700))
	}
	if ws.temporary {
		return x.Bytes, nil
	}
	state := cacheState{BuildCache: job.Cache, ColdMS: x.ColdMS, Begun: x.Begun, listing: listing}
	if err := w.states.write(&state); err != nil {
		w.log.Warn("the build cache will be saved again in full", "app", job.App.Name, "err", err)
	}
	return x.Bytes, nil
}

// openIndex fetches the index that the job names. It checks that a worker signed it for this app, and that the cache
// is within the app's limit.
func (w *Worker) openIndex(ctx context.Context, job *rpc.Job) (*buildcache.Index, error) {
	envelope, err := w.cfg.Artifacts.Chunk(ctx, job.Cache.Index, nil)
	if err != nil {
		return nil, err
	}
	index, err := w.cfg.OpenCache(envelope)
	if err != nil {
		return nil, err
	}
	x, err := buildcache.DecodeIndex(index, job.App.Name)
	if err != nil {
		return nil, err
	}
	if most := maxCacheBytes(job.App.Build); x.Bytes > most {
		return nil, fmt.Errorf("the saved cache is %d MB, more than half of disk_mb", x.Bytes>>20)
	}
	return x, nil
}

// maxCacheBytes is how much of an app's disk allowance its cache may take from one build to the next.
func maxCacheBytes(spec *starling.BuildSpec) int64 { return spec.DiskMB << 20 / 2 }
