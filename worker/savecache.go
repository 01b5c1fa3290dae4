package worker

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker/buildcache"
)

const saveTimeout = 10 * time.Minute // timeout of one save; the next build triggers another

// cacheSaver queues the caches of successful builds, to be saved one at a time in the background. Builds never wait for
// it: a build that needs the directory cancels the save, and requests another when it succeeds.
type cacheSaver struct {
	news chan struct{} // signals a new entry in due; capacity 1

	mu     sync.Mutex
	due    map[string]builtCache // by app
	inUse  map[string]int        // by app, the number of builds that use or wait for its cache
	saving string                // the app being saved, or ""
	stop   context.CancelFunc    // cancels the running save
}

// builtCache describes a cache directory after a successful build.
type builtCache struct {
	rpc.BuildCache
	cold time.Duration // how long the command took, if it began with an empty folder; otherwise 0
}

func newCacheSaver() *cacheSaver {
	return &cacheSaver{news: make(chan struct{}, 1), due: map[string]builtCache{}, inUse: map[string]int{}}
}

// take cancels any save of an app's cache, and prevents new ones until release is called.
func (s *cacheSaver) take(app string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inUse[app]++
	delete(s.due, app)
	if s.saving == app {
		s.stop()
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.inUse[app]--; s.inUse[app] == 0 {
			delete(s.inUse, app)
		}
	}
}

// ask queues a cache for saving, unless another build already uses it.
func (s *cacheSaver) ask(c builtCache) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inUse[c.App] > 0 {
		return
	}
	s.due[c.App] = c
	select {
	case s.news <- struct{}{}:
	default: // a signal is already pending
	}
}

// next dequeues the oldest cache and marks it as being saved. ok is false if the queue is empty.
func (s *cacheSaver) next(ctx context.Context) (saveCtx context.Context, c builtCache, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.due {
		if !ok || d.Lease < c.Lease {
			c, ok = d, true
		}
	}
	if !ok {
		return nil, c, false
	}
	delete(s.due, c.App)
	s.saving = c.App
	saveCtx, s.stop = context.WithTimeout(ctx, saveTimeout)
	return saveCtx, c, true
}

func (s *cacheSaver) done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
	s.saving = ""
}

// saveCaches saves what is due until ctx ends.
func (w *Worker) saveCaches(ctx context.Context) {
	for {
		select {
		case <-w.saver.news:
		case <-ctx.Done():
			return
		}
		for ctx.Err() == nil {
			saveCtx, c, ok := w.saver.next(ctx)
			if !ok {
				break
			}
			began := time.Now()
			saved, err := w.saveCache(saveCtx, c)
			switch {
			case saveCtx.Err() != nil && !errors.Is(saveCtx.Err(), context.DeadlineExceeded): // cancelled by a build or by shutdown
			case err != nil:
				w.log.Warn("the build cache could not be saved: other workers build with an older one, or none", "app", c.App, "err", err)
			case saved != nil:
				w.log.Info("build cache saved", "app", c.App, "bytes", saved.Listing.Bytes(), "new_bytes", saved.NewBytes, "took", time.Since(began))
			}
			w.saver.done()
		}
	}
}

// saveCache uploads an app's build cache to the region's caches and notifies the leader. The result is nil if the cache
// was not shared.
func (w *Worker) saveCache(ctx context.Context, c builtCache) (*buildcache.Saved, error) {
	unlock, ok := w.caches.tryLock(c.App)
	if !ok {
		return nil, nil // the janitor holds the lock
	}
	defer unlock()
	dir := filepath.Join(w.cfg.DataDir, "cache", c.App)
	if _, err := os.Stat(dir); err != nil {
		return nil, ignoreMissing(errors.Join(err, w.states.forget(c.App))) // the cache was removed for being too large
	}
	state, err := w.states.read(c.App)
	if err != nil {
		w.log.Debug("saving the build cache in full", "app", c.App, "err", err)
		state = cacheState{}
	}
	state.BuildCache = c.BuildCache
	if c.cold > 0 {
		state.ColdMS = c.cold.Milliseconds()
	}
	if !w.savesCaches() {
		return nil, w.states.write(&state)
	}
	store := cacheStore{w.cfg.Blobs, w.uploadFor}
	saved, err := buildcache.Save(ctx, dir, state.listing, store)
	if err != nil {
		return nil, err
	}
	state.listing = saved.Listing
	if saved.Anew {
		state.Begun = c.Lease
	}
	if state.Index, err = w.storeIndex(ctx, &state, store); err != nil {
		return nil, err
	}
	if err := w.states.write(&state); err != nil {
		return nil, err
	}
	err = w.call(ctx, func(ctx context.Context) error { return w.cfg.Leader.SavedCache(ctx, state.BuildCache) })
	if err != nil { // the next lease request reports it too
		w.log.Debug("the leader was not told of a saved build cache", "app", c.App, "err", err)
	}
	return saved, nil
}

// savesCaches reports whether this worker's caches are shared. Without a sandbox a build can write into every app's folder, which
// must not spread.
func (w *Worker) savesCaches() bool { return w.box.sandboxed() && w.cfg.SignCache != nil }

func (w *Worker) storeIndex(ctx context.Context, state *cacheState, store cacheStore) (d starling.Digest, err error) {
	x := buildcache.Index{App: state.App, Bytes: state.listing.Bytes(), ColdMS: state.ColdMS, Begun: state.Begun}
	if x.Listing, err = buildcache.StoreListing(ctx, state.listing, store); err != nil {
		return d, err
	}
	b, err := json.Marshal(x)
	if err != nil {
		return d, err
	}
	envelope, err := w.cfg.SignCache(b)
	if err != nil {
		return d, err
	}
	d = starling.DigestOf(envelope)
	return d, store.Put(ctx, d, envelope)
}

// cacheStore adapts the region's caches to buildcache.Store, with retries. Its chunks are never pinned, so a full cache
// evicts them first.
type cacheStore struct {
	blobs Blobs
	span  time.Duration // how long to retry one call
}

func (s cacheStore) Missing(ctx context.Context, ds []starling.Digest) (missing []starling.Digest, err error) {
	err = retry.For(ctx, s.span, func(ctx context.Context) error {
		missing, err = s.blobs.Missing(ctx, ds)
		return err
	})
	return missing, err
}

func (s cacheStore) Put(ctx context.Context, d starling.Digest, data []byte) error {
	return retry.For(ctx, s.span, func(ctx context.Context) error { return s.blobs.Put(ctx, d, data) })
}
