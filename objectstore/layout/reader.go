package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxCopies bounds the indexes that are read for one artifact in one directory.
const MaxCopies = 16

// Bounds of a Reader.
const (
	maxLookups      = 32 // artifacts whose locations are cached
	lookupLifetime  = time.Minute
	failureLifetime = 5 * time.Second // of a lookup that found nothing
)

// Verify checks the signature and the digest of a manifest's envelope.
type Verify func(envelope []byte, artifact starling.Digest) (*starling.Manifest, error)

// Reader reads artifacts from any directory of a cluster. It is safe for concurrent use.
type Reader struct {
	Bucket  objectstore.Bucket
	Cluster string
	Verify  Verify

	mu      sync.Mutex
	lookups []*lookup // most recently used last
}

// lookup caches the locations of one artifact.
type lookup struct {
	artifact starling.Digest
	lock     chan struct{} // guards the fields below
	expires  time.Time
	copies   []location
	err      error
}

type location struct {
	dir      Directory
	envelope Ref
	tags     map[starling.Digest]uint64 // by chunk
}

// Manifest returns the verified envelope of an artifact, or ErrNotFound.
func (r *Reader) Manifest(ctx context.Context, digest starling.Digest) ([]byte, error) {
	return r.firstCopy(ctx, digest, func(l location, _ bool) ([]byte, error) {
		envelope, err := r.Bucket.Get(ctx, l.dir.Key(l.envelope), artifact.MaxEnvelopeBytes, nil)
		if err == nil {
			_, err = r.Verify(envelope, digest) // another cluster of the same name may have signed it
		}
		return envelope, err
	})
}

// Chunk returns a chunk of an artifact, possibly in buf, or ErrNotFound. The caller must verify it: to avoid hashing
// twice, Chunk does so only while there is another copy to try.
func (r *Reader) Chunk(ctx context.Context, digest, chunk starling.Digest, buf []byte) ([]byte, error) {
	return r.firstCopy(ctx, digest, func(l location, last bool) ([]byte, error) {
		key := l.dir.Key(Ref{Chunk, chunk, l.tags[chunk]})
		data, err := r.Bucket.Get(ctx, key, starling.MaxChunkBytes, buf)
		if err == nil && !last && starling.DigestOf(data) != chunk {
			err = fmt.Errorf("read %s: %w", key, starling.ErrCorrupt)
		}
		return data, err
	})
}

func (r *Reader) firstCopy(ctx context.Context, digest starling.Digest, read func(l location, last bool) ([]byte, error)) ([]byte, error) {
	copies, failure := r.locate(ctx, digest)
	for i, l := range copies {
		data, err := read(l, i == len(copies)-1)
		if err == nil {
			return data, nil
		}
		failure = worse(failure, err)
	}
	return nil, fmt.Errorf("object store: artifact %s: %w", digest.Short(), worse(failure, starling.ErrNotFound))
}

// worse prefers any error to ErrNotFound, so that an outage is not mistaken for absence.
func worse(a, b error) error {
	if a == nil || b != nil && errors.Is(a, starling.ErrNotFound) {
		return b
	}
	return a
}

// locate returns the copies of an artifact, and an error if there may be others.
func (r *Reader) locate(ctx context.Context, digest starling.Digest) ([]location, error) {
	l := r.lookupOf(digest)
	select {
	case l.lock <- struct{}{}:
		defer func() { <-l.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Now().After(l.expires) {
		l.copies, l.err = r.search(ctx, digest)
		switch {
		case ctx.Err() != nil: // the next caller searches again
		case len(l.copies) == 0:
			l.expires = time.Now().Add(failureLifetime)
		default:
			l.expires = time.Now().Add(lookupLifetime)
		}
	}
	return l.copies, l.err
}

func (r *Reader) lookupOf(digest starling.Digest) (l *lookup) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.lookups, func(l *lookup) bool { return l.artifact == digest }); i >= 0 {
		l = r.lookups[i]
		r.lookups = slices.Delete(r.lookups, i, i+1)
	} else {
		l = &lookup{artifact: digest, lock: make(chan struct{}, 1)}
		r.lookups = slices.Delete(r.lookups, 0, max(0, len(r.lookups)+1-maxLookups))
	}
	r.lookups = append(r.lookups, l)
	return l
}

func (r *Reader) search(ctx context.Context, digest starling.Digest) (copies []location, failure error) {
	dirs, failure := Directories(ctx, r.Bucket, r.Cluster)
	for _, dir := range dirs {
		keys, err := r.Bucket.List(ctx, dir.copiesPrefix(Index, digest), objectstore.Shallow)
		failure = worse(failure, err)
		keys = slices.DeleteFunc(keys, func(key string) bool { _, ok := dir.ParseKey(key); return !ok })
		for _, key := range keys[:min(len(keys), MaxCopies)] {
			refs, err := GetList(ctx, r.Bucket, key)
			if failure = worse(failure, err); len(refs) == 0 {
				continue
			}
			l := location{dir: dir, envelope: refs[0], tags: make(map[starling.Digest]uint64, len(refs))}
			for _, ref := range refs {
				l.tags[ref.Digest] = ref.Tag
			}
			copies = append(copies, l)
		}
	}
	return copies, failure
}
