package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// errReopen means that the writer's fence or inventory may be out of date. The writer must not be used again.
var errReopen = errors.New("the directory will be read again")

// environment is all that a writer uses.
type environment struct {
	Config
	region string
	caches source
	commit func(context.Context, raftfsm.StoreAdvance) error
	now    func() time.Time
	random func() uint64
	log    *slog.Logger

	needsIn     func(snapshot io.Reader) ([]starling.Digest, error)
	keysUnsaved func() bool
}

// writer changes the region's directory. It is not safe for concurrent use.
type writer struct {
	*environment
	inventory
	fence   raftfsm.StoreFence
	dir     layout.Directory
	reader  *layout.Reader
	uploads map[starling.Digest]*upload // unfinished
	base    *layout.Base                // of differential snapshots; nil: not loaded

	deleting  []layout.Ref // what remains of the committed garbage list
	leftovers []string     // keys of temporary files and of obsolete garbage lists
}

// openWriter fences off earlier writers and reads the directory.
func openWriter(ctx context.Context, env *environment, fence raftfsm.StoreFence) (*writer, error) {
	w := &writer{
		environment: env, inventory: newInventory(), fence: fence, dir: layout.Directory(fence.Directory),
		reader: env.NewReader(), uploads: map[starling.Digest]*upload{},
	}
	if w.dir == "" {
		w.dir = layout.NewDirectory(env.Cluster, env.region, env.now(), env.random())
	}
	if err := w.advance(ctx, fence.Garbage); err != nil {
		return nil, err
	}
	var err error
	if fence.Garbage != 0 {
		if w.deleting, err = w.readList(ctx, w.dir.GarbageKey(fence.Garbage)); err != nil {
			return nil, err
		}
	}
	keys, err := w.Bucket.List(ctx, string(w.dir), objectstore.Recursive)
	if err != nil {
		return nil, err
	}
	if err := w.readLists(ctx, w.classify(keys)); err != nil {
		return nil, err
	}
	// A successor's objects may have been listed as leftovers. A second commit proves that there was none.
	return w, w.advance(ctx, fence.Garbage)
}

// advance commits the next fence, which proves that no other writer has opened the directory.
func (w *writer) advance(ctx context.Context, garbage uint64) error {
	next := raftfsm.StoreFence{Directory: string(w.dir), Sequence: w.fence.Sequence + 1, Garbage: garbage, UnixTime: w.now().Unix()}
	if err := w.commit(ctx, raftfsm.StoreAdvance{From: w.fence, To: next}); err != nil {
		return fmt.Errorf("%w; %w", err, errReopen)
	}
	w.fence = next
	return nil
}

// classify records chunks, snapshots and leftovers, and returns the indexes. Unknown objects are left alone.
func (w *writer) classify(keys []string) (indexes []layout.Ref) {
	deleting := map[layout.Ref]bool{}
	for _, r := range w.deleting {
		deleting[r] = true
	}
	for _, key := range keys {
		r, isRef := w.dir.ParseKey(key)
		s, isSnapshot := w.dir.ParseSnapshot(key)
		switch {
		case isRef && deleting[r], key == w.dir.GarbageKey(w.fence.Garbage):
		case isRef && r.Kind == layout.Index:
			indexes = append(indexes, r)
		case isRef:
			w.addChunk(r)
		case isSnapshot && s.Sequence < w.fence.Sequence:
			w.snapshots[s] = &snapshot{written: key == s.Key() || w.snapshots[s] != nil && w.snapshots[s].written}
		case strings.HasSuffix(key, objectstore.TemporarySuffix), strings.HasPrefix(key, w.dir.GarbagePrefix()):
			w.leftovers = append(w.leftovers, key)
		}
	}
	return indexes
}

// readLists reads the indexes and the snapshots' pins.
func (w *writer) readLists(ctx context.Context, indexes []layout.Ref) error {
	var mu sync.Mutex
	if err := forEach(ctx, indexes, func(ctx context.Context, index layout.Ref) error {
		refs, err := w.readList(ctx, w.dir.Key(index))
		mu.Lock()
		defer mu.Unlock()
		w.addIndex(index, refs)
		return err
	}); err != nil {
		return err
	}
	return forEach(ctx, w.newestFirst(), func(ctx context.Context, s layout.Snapshot) error {
		pins, err := w.readList(ctx, s.PinsKey())
		if pins != nil {
			w.snapshots[s].pins = intern(pins)
		}
		return err
	})
}

// readList returns nil for a list that is absent or damaged, so that one object cannot stop all backups.
func (w *writer) readList(ctx context.Context, key string) ([]layout.Ref, error) {
	refs, err := layout.GetList(ctx, w.Bucket, key)
	if errors.Is(err, starling.ErrCorrupt) || errors.Is(err, starling.ErrNotFound) {
		w.log.Warn("an object in the store is damaged or missing", "err", err)
		return nil, nil
	}
	return refs, err
}

// storedElsewhere returns the artifacts that have an index in another directory of the cluster. With an error, the
// result is incomplete.
func (w *writer) storedElsewhere(ctx context.Context) (map[starling.Digest]bool, error) {
	found := map[starling.Digest]bool{}
	dirs, err := layout.Directories(ctx, w.Bucket, w.Cluster)
	for _, dir := range dirs {
		if dir == w.dir {
			continue
		}
		keys, listErr := w.Bucket.List(ctx, dir.Prefix(layout.Index), objectstore.Recursive)
		err = errors.Join(err, listErr)
		for _, key := range keys {
			if r, ok := dir.ParseKey(key); ok {
				found[r.Digest] = true
			}
		}
	}
	return found, err
}

// forEach calls f concurrently. After an error it starts no further calls, but lets those in progress finish.
func forEach[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	g, failed := errgroup.WithContext(ctx)
	g.SetLimit(requestsInFlight)
	for _, item := range items {
		g.Go(func() error {
			if err := failed.Err(); err != nil {
				return err
			}
			return f(ctx, item)
		})
	}
	return g.Wait()
}
