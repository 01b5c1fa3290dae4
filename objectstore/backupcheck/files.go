package backupcheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// files checks artifacts. It lists only the directories that it needs, and reads each stored chunk at most once.
type files struct {
	*Checker
	intact map[string]bool // by key, for the chunks that were read
}

func (c *Checker) newFiles() *files { return &files{Checker: c, intact: map[string]bool{}} }

// Incomplete describes each needed release that caches could not refill from the store. It searches first before the
// other directories. An error means that the store could not be read.
func (c *Checker) Incomplete(ctx context.Context, first layout.Directory, needs []raftfsm.RestoreNeed) ([]string, error) {
	return c.newFiles().incomplete(ctx, first, needs)
}

// search collects the parts of an artifact. Like layout.Reader, it combines the artifact's copies.
type search struct {
	artifact starling.Digest
	manifest error // why no valid manifest was found
	chunks   []starling.Chunk
	listed   []layout.Ref // by its indexes in the current directory
	found    map[starling.Digest]bool
}

func (s *search) defect() error {
	if s.manifest != nil {
		return s.manifest
	}
	missing := 0
	for _, c := range s.chunks {
		if !s.found[c.Digest] {
			missing++
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of %d chunks are missing or damaged", missing, len(s.chunks))
	}
	return nil
}

var errNotStored = errors.New("its files are not in the store")

func (f *files) incomplete(ctx context.Context, first layout.Directory, needs []raftfsm.RestoreNeed) (problems []string, _ error) {
	dirs, err := layout.Directories(ctx, f.Bucket, f.Cluster)
	if err != nil {
		return nil, err
	}
	if i := slices.Index(dirs, first); i > 0 {
		dirs[0], dirs[i] = dirs[i], dirs[0]
	}
	pending := map[starling.Digest]*search{}
	for _, n := range needs {
		pending[n.Artifact] = &search{artifact: n.Artifact, manifest: errNotStored, found: map[starling.Digest]bool{}}
	}
	for ; len(dirs) > 0 && len(pending) > 0; dirs = dirs[1:] {
		if err := f.searchDirectory(ctx, dirs[0], pending); err != nil {
			return nil, err
		}
		maps.DeleteFunc(pending, func(_ starling.Digest, s *search) bool { return s.defect() == nil })
	}
	for _, n := range needs {
		role := "current"
		if n.Rollback {
			role = "rollback target"
		}
		if s, ok := pending[n.Artifact]; ok {
			problems = append(problems, fmt.Sprintf("app %s, release %d (%s), artifact %s: %v",
				n.App, n.Release, role, n.Artifact.Short(), s.defect()))
		}
	}
	return problems, nil
}

// searchDirectory reads indexes before it looks for chunks, because the leader writes them in the opposite order.
func (f *files) searchDirectory(ctx context.Context, dir layout.Directory, pending map[starling.Digest]*search) error {
	keys, err := f.Bucket.List(ctx, dir.Prefix(layout.Index), objectstore.Recursive)
	if err != nil {
		return err
	}
	indexes := map[*search][]string{}
	for _, key := range keys {
		if ref, ok := dir.ParseKey(key); ok && pending[ref.Digest] != nil {
			indexes[pending[ref.Digest]] = append(indexes[pending[ref.Digest]], key)
		}
	}
	if len(indexes) == 0 {
		return nil
	}
	err = forEach(ctx, indexes, func(ctx context.Context, s *search) error { return f.readIndexes(ctx, dir, s, indexes[s]) })
	if err != nil {
		return err
	}
	usable := map[layout.Ref]bool{}
	for s := range indexes {
		for _, ref := range s.listed {
			if !s.found[ref.Digest] {
				usable[ref] = false
			}
		}
	}
	mark := f.markPresent
	if f.ReadData {
		mark = f.markIntact
	}
	if err := mark(ctx, dir, usable); err != nil {
		return err
	}
	for s := range indexes {
		for _, ref := range s.listed {
			s.found[ref.Digest] = s.found[ref.Digest] || usable[ref]
		}
		s.listed = nil
	}
	return nil
}

func (f *files) readIndexes(ctx context.Context, dir layout.Directory, s *search, keys []string) error {
	for _, key := range keys[:min(len(keys), layout.MaxCopies)] {
		refs, err := layout.GetList(ctx, f.Bucket, key)
		if len(refs) > 0 {
			s.listed = append(s.listed, refs[1:]...)
			err = f.readManifest(ctx, dir.Key(refs[0]), s)
		}
		if isOutage(err) {
			return err
		}
		if err != nil && s.manifest != nil {
			s.manifest = fmt.Errorf("its manifest is missing or damaged: %w", err)
		}
	}
	return nil
}

func (f *files) readManifest(ctx context.Context, key string, s *search) error {
	if s.manifest == nil {
		return nil
	}
	envelope, err := f.Bucket.Get(ctx, key, artifact.MaxEnvelopeBytes, nil)
	if err != nil {
		return err
	}
	var m *starling.Manifest
	if m, s.manifest = f.Verify(envelope, s.artifact); s.manifest == nil {
		s.chunks = m.Chunks
	}
	return nil
}

func (f *files) markPresent(ctx context.Context, dir layout.Directory, chunks map[layout.Ref]bool) error {
	keys, err := f.Bucket.List(ctx, dir.Prefix(layout.Chunk), objectstore.Recursive)
	for _, key := range keys {
		ref, ok := dir.ParseKey(key)
		if _, wanted := chunks[ref]; ok && wanted {
			chunks[ref] = true
		}
	}
	return err
}

func (f *files) markIntact(ctx context.Context, dir layout.Directory, chunks map[layout.Ref]bool) error {
	unread := maps.Clone(chunks)
	maps.DeleteFunc(unread, func(ref layout.Ref, _ bool) bool { _, read := f.intact[dir.Key(ref)]; return read })
	var mu sync.Mutex
	err := forEach(ctx, unread, func(ctx context.Context, ref layout.Ref) error {
		data, err := f.Bucket.Get(ctx, dir.Key(ref), starling.MaxChunkBytes, nil)
		if isOutage(err) {
			return err
		}
		intact := err == nil && starling.DigestOf(data) == ref.Digest
		mu.Lock()
		defer mu.Unlock()
		f.intact[dir.Key(ref)] = intact
		return nil
	})
	for ref := range chunks {
		chunks[ref] = f.intact[dir.Key(ref)]
	}
	return err
}

// isOutage reports whether a read failed for a reason other than the object's absence or damage.
func isOutage(err error) bool {
	return err != nil && !errors.Is(err, starling.ErrNotFound) && !errors.Is(err, starling.ErrCorrupt)
}

// forEach calls do concurrently for each key, until one call fails.
func forEach[K comparable, V any](ctx context.Context, m map[K]V, do func(context.Context, K) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(requestsInFlight)
	for key := range m {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return do(ctx, key)
		})
	}
	return g.Wait()
}
