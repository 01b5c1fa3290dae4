package blobcache

import (
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Checked is the result of checking one blob.
type Checked struct {
	Digest   starling.Digest
	Manifest bool
	Bytes    int64
	Err      error // ErrCorrupt: the blob was damaged or missing, and has been removed
}

// Scrub reads and checks each blob once, as the caller asks for results. It does not change the eviction order.
func (s *DiskStore) Scrub(envelopeIntact func(envelope []byte, artifact starling.Digest) bool) iter.Seq[Checked] {
	return func(yield func(Checked) bool) {
		s.index.mu.Lock()
		keys := slices.Collect(maps.Keys(s.index.blobs)) // in random order, so that frequent restarts skip no blob
		s.index.mu.Unlock()
		var buf []byte
		for _, k := range keys {
			b, ok := s.index.peek(k)
			if !ok {
				continue
			}
			var err error
			if buf, err = s.read(b, buf); err == nil && (k.manifest && !envelopeIntact(buf, k.digest) || !k.manifest && !isChunk(b, buf)) {
				err = s.lose(b, errors.New("its content has changed on disk"))
			}
			if !errors.Is(err, starling.ErrNotFound) && !yield(Checked{Digest: k.digest, Manifest: k.manifest, Bytes: b.bytes, Err: err}) {
				return
			}
		}
	}
}
