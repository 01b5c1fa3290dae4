package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// source reads a chunk or a manifest's envelope from the caches.
type source func(context.Context, rpc.BlobRequest) ([]byte, error)

// sourceError means that an artifact could not be read, so uploads of others may still succeed.
type sourceError struct{ caches, store error }

func (e sourceError) Error() string { return fmt.Sprintf("caches: %v; %v", e.caches, e.store) }

// isFinal reports whether err says that a source lacks a valid copy, as opposed to being unreachable.
func isFinal(err error) bool {
	return errors.Is(err, starling.ErrNotFound) || errors.Is(err, starling.ErrCorrupt) || errors.Is(err, starling.ErrForbidden)
}

// upload is an artifact whose index is not written yet.
type upload struct {
	parts []starling.Digest // the envelope, then the distinct chunks
}

// upload stores up to chunksPerStep missing chunks of an artifact, and its index once none is missing.
func (w *writer) upload(ctx context.Context, artifact starling.Digest) error {
	if w.uploads[artifact] == nil {
		if err := w.beginUpload(ctx, artifact); err != nil {
			return err
		}
	}
	parts := w.uploads[artifact].parts
	var missing []starling.Digest
	for _, d := range parts {
		if len(w.chunks[d]) == 0 {
			missing = append(missing, d)
		}
	}
	if err := w.copyChunks(ctx, artifact, missing[:min(len(missing), chunksPerStep)]); err != nil || len(missing) > chunksPerStep {
		return err
	}
	refs := make([]layout.Ref, len(parts))
	for i, d := range parts {
		refs[i] = layout.Ref{Kind: layout.Chunk, Digest: d, Tag: w.chunks[d][0]}
	}
	index := layout.Ref{Kind: layout.Index, Digest: artifact, Tag: w.random()}
	if err := layout.PutList(ctx, w.Bucket, w.dir.Key(index), refs); err != nil {
		return err
	}
	w.addIndex(index, refs)
	delete(w.uploads, artifact)
	return nil
}

// beginUpload reads the manifest and stores its envelope.
func (w *writer) beginUpload(ctx context.Context, artifact starling.Digest) error {
	var m *starling.Manifest
	envelope, err := w.read(ctx, artifact, rpc.BlobRequest{Digest: artifact, Manifest: true}, func(envelope []byte) (err error) {
		m, err = w.Verify(envelope, artifact)
		return err
	})
	if err != nil {
		return err
	}
	r := layout.Ref{Kind: layout.Chunk, Digest: starling.DigestOf(envelope), Tag: w.random()}
	if len(w.chunks[r.Digest]) == 0 {
		if err := w.Bucket.Put(ctx, w.dir.Key(r), envelope); err != nil {
			return err
		}
		w.addChunk(r)
	}
	u, seen := &upload{parts: []starling.Digest{r.Digest}}, map[starling.Digest]bool{}
	for _, c := range m.Chunks {
		if !seen[c.Digest] {
			u.parts, seen[c.Digest] = append(u.parts, c.Digest), true
		}
	}
	w.uploads[artifact] = u
	return nil
}

func (w *writer) copyChunks(ctx context.Context, artifact starling.Digest, chunks []starling.Digest) error {
	var mu sync.Mutex
	tag := w.random()
	return forEach(ctx, chunks, func(ctx context.Context, d starling.Digest) error {
		data, err := w.read(ctx, artifact, rpc.BlobRequest{Digest: d}, func(data []byte) error {
			if starling.DigestOf(data) != d {
				return fmt.Errorf("chunk %s: %w", d.Short(), starling.ErrCorrupt)
			}
			return nil
		})
		if err != nil {
			return err
		}
		r := layout.Ref{Kind: layout.Chunk, Digest: d, Tag: tag}
		if err := w.Bucket.Put(ctx, w.dir.Key(r), data); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		w.addChunk(r)
		return nil
	})
}

// read returns a verified part of an artifact from the caches or, failing that, from any directory of the store.
func (w *writer) read(ctx context.Context, artifact starling.Digest, q rpc.BlobRequest, verify func([]byte) error) (data []byte, _ error) {
	check := func(b []byte, err error) error {
		if data = b; err != nil {
			return err
		}
		return verify(b)
	}
	bounded, cancel := context.WithTimeout(ctx, sourceWithin)
	defer cancel()
	failure := sourceError{caches: check(w.caches(bounded, q))}
	switch {
	case failure.caches == nil:
	case q.Manifest:
		failure.store = check(w.reader.Manifest(ctx, artifact))
	default:
		failure.store = check(w.reader.Chunk(ctx, artifact, q.Digest, nil))
	}
	if failure.store != nil {
		return nil, failure
	}
	return data, nil
}
