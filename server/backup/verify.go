package backup

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// verification tracks a stored artifact that a cache has failed to refill, or that was pushed again.
type verification struct {
	index layout.Ref
	next  int // position in the artifact's index
	ended time.Time
}

// verifyStep verifies up to chunksPerStep objects of an artifact.
func (s *scheduler) verifyStep(ctx context.Context, artifact starling.Digest) error {
	v := s.verifying[artifact]
	refs, err := s.w.readList(ctx, s.w.dir.Key(v.index))
	if err != nil {
		return err
	}
	if refs == nil {
		s.w.markDamaged(v.index)
	}
	refs = refs[min(v.next, len(refs)):]
	if _, err := s.w.verifyChunks(ctx, refs[:min(len(refs), chunksPerStep)]); err != nil {
		return err
	}
	if v.next += chunksPerStep; len(refs) <= chunksPerStep {
		v.ended = s.now()
	}
	return nil
}

// doubt schedules the verification of a stored artifact. Unless again is set, a recent one suffices.
func (s *scheduler) doubt(artifact starling.Digest, again bool) {
	if s.w == nil || !s.w.has(artifact) {
		return
	}
	if s.verifying == nil {
		s.verifying = map[starling.Digest]*verification{}
	}
	if v, index := s.verifying[artifact], s.w.complete[artifact]; v == nil || v.index != index || again && !v.ended.IsZero() {
		s.verifying[artifact] = &verification{index: index}
	}
}

// verifySample verifies as many chunks as its budget allows. The map's order chooses them at random.
func (s *scheduler) verifySample(ctx context.Context) (time.Duration, error) {
	for d, tags := range s.w.chunks {
		read, err := s.w.verifyChunks(ctx, []layout.Ref{{Kind: layout.Chunk, Digest: d, Tag: tags[0]}})
		if err != nil {
			return 0, err
		}
		if wait := s.sampleBudget.spend(s.now(), sampleCost+read, sampleBytesPerDay); wait > 0 {
			return max(sampleEvery, wait), nil
		}
	}
	return sampleEvery, nil
}

// suspect returns an artifact that is due for verification.
func (s *scheduler) suspect() (artifact starling.Digest, found bool) {
	if s.w == nil || s.failing == nil {
		return artifact, false
	}
	for _, d := range s.failing() {
		s.doubt(d, false)
	}
	for d, v := range s.verifying {
		switch {
		case len(s.w.indexes[v.index]) == 0, !v.ended.IsZero() && s.now().Sub(v.ended) > verifyAgainAfter:
			delete(s.verifying, d)
		case v.ended.IsZero():
			artifact, found = d, true
		}
	}
	return artifact, found
}

func (w *writer) verifyChunks(ctx context.Context, refs []layout.Ref) (bytesRead int, _ error) {
	var mu sync.Mutex
	var read atomic.Int64
	err := forEach(ctx, refs, func(ctx context.Context, r layout.Ref) error {
		data, err := w.Bucket.Get(ctx, w.dir.Key(r), artifact.MaxEnvelopeBytes, nil)
		read.Add(int64(len(data)))
		switch {
		case errors.Is(err, starling.ErrNotFound), errors.Is(err, starling.ErrCorrupt):
		case err != nil, starling.DigestOf(data) == r.Digest:
			return err
		}
		w.log.Warn("an object in the store is damaged or missing; it is replaced when a cache has a copy", "key", w.dir.Key(r))
		mu.Lock()
		defer mu.Unlock()
		w.markDamaged(r)
		return nil
	})
	return int(read.Load()), err
}
