package artifacts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Bounds of a sweep.
const (
	sweepFor         = 24 * time.Hour   // how long a deletion is retried; after that, caches evict the data when they need space
	demoteWithin     = 10 * time.Second // for which a refusal waits for demoteRefused
	maxSweptChunks   = 1 << 18          // per sweep, rounded up to a whole artifact
	sweepPauseFactor = 10               // pause after a sweep, as a multiple of the time spent reading retained manifests
)

func (s *Store) DeleteArtifact(ctx context.Context, actor string, d starling.Digest, force bool) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeArtifactDelete, raftfsm.ArtifactDelete{Artifact: d, Force: force})
	return err
}

// Sweep removes deleted artifacts and logs from the region's caches, except for shared chunks. A manifest is removed
// after its chunks, so that the next leader can resume.
func (s *Store) Sweep(ctx context.Context, actor string, now func() time.Time) (failed error) {
	v := s.replica.View()
	var done, due []*starling.Discard
	chunks, unshared := map[*starling.Discard][]starling.Digest{}, map[starling.Digest]bool{}
	for _, x := range slices.Backward(v.Unswept()) {
		switch {
		case len(done)+len(due) >= raftfsm.MaxSwept || len(unshared) >= maxSweptChunks:
			continue
		case s.cfg.Drop == nil || now().Sub(x.At) > sweepFor:
			done = append(done, x)
			continue
		case v.InUse(x.Digest): // referenced by a lagging mirror
			continue
		case !x.Log:
			var err error
			if chunks[x], err = s.chunksOf(ctx, x.Digest); err != nil {
				return err
			}
		}
		due, unshared[x.Digest] = append(due, x), true
		for _, d := range chunks[x] {
			unshared[d] = true
		}
	}
	begin := now()
	if err := s.excludeShared(ctx, v, unshared); err != nil {
		return err
	}
	cost := now().Sub(begin)
	drop := func(x *starling.Discard, ds ...starling.Digest) error {
		return s.cfg.Drop(ctx, slices.DeleteFunc(ds, func(d starling.Digest) bool { return !unshared[d] }), now().Sub(x.Made))
	}
	for _, x := range due {
		err := drop(x, chunks[x]...)
		if err == nil {
			err = drop(x, x.Digest)
		}
		if err != nil {
			failed = fmt.Errorf("%s: %w", x.Digest.Short(), err)
			continue
		}
		done = append(done, x)
	}
	if len(done) > 0 {
		if _, err := s.replica.Propose(ctx, actor, raftfsm.TypeSwept, raftfsm.Swept{Discards: done}); err != nil {
			return err
		}
	}
	return errors.Join(failed, retry.Sleep(ctx, sweepPauseFactor*cost))
}

// demoteRefused makes the caches evict a refused push first, except for what it shares with registered artifacts.
func (s *Store) demoteRefused(ctx context.Context, artifact starling.Digest, m *starling.Manifest) error {
	v := s.replica.View()
	if _, registered := v.Artifact(artifact); registered || s.cfg.Demote == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, demoteWithin)
	defer cancel()
	unshared := map[starling.Digest]bool{artifact: true}
	for _, d := range chunkDigests(m) {
		unshared[d] = true
	}
	if err := s.excludeShared(ctx, v, unshared); err != nil {
		return err
	}
	return s.cfg.Demote(ctx, slices.Collect(maps.Keys(unshared)))
}

// excludeShared removes the chunks of all retained artifacts and logs from set.
func (s *Store) excludeShared(ctx context.Context, v raftfsm.View, set map[starling.Digest]bool) error {
	if len(set) == 0 {
		return nil
	}
	for _, d := range v.LogsKept() {
		delete(set, d)
	}
	for _, a := range v.Artifacts() {
		chunks, err := s.chunksOf(ctx, a.Digest)
		if err != nil {
			return err
		}
		for _, d := range chunks {
			delete(set, d)
		}
	}
	return nil
}

// chunksOf returns the chunks of an artifact; none if the region's caches lack its manifest.
func (s *Store) chunksOf(ctx context.Context, artifact starling.Digest) ([]starling.Digest, error) {
	b, err := s.LocalManifest(ctx, artifact)
	if errors.Is(err, starling.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m, err := starling.DecodeManifest(b)
	if err != nil {
		return nil, fmt.Errorf("manifest %s: %w", artifact, err)
	}
	return chunkDigests(m), nil
}
