package blobcache

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ErrFull reports that a store has no room: its bound is reached and everything in
// it is pinned, or its disk is full.
var ErrFull = errors.New("the cache is full")

// Source is what a Server serves: a Store, or the releases that a machine holds.
// Implementations are safe for concurrent use.
type Source interface {
	// Stat returns the size of a chunk, and false if it is not held. A chunk that
	// was asked about is among the last to be evicted.
	Stat(d starling.Digest) (bytes int, ok bool)
	// Chunk reads a chunk into buf, or into a larger one if buf is too short.
	// ErrNotFound: not held. ErrCorrupt: it was held, was found damaged, and is gone.
	Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error)
	// Wait returns nil once the chunk is held, or else when ctx ends. A source that
	// cannot wait returns ErrNotFound at once.
	Wait(ctx context.Context, d starling.Digest) error
	// Manifest returns the envelope of an artifact's signed manifest, or ErrNotFound.
	Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error)
	// WaitManifest returns nil once the manifest is held, even if ctx has ended. Otherwise it fails when ctx ends, with
	// ErrPending if the caller should ask again.
	WaitManifest(ctx context.Context, artifact starling.Digest) error
}

// FrameSource is a Source that keeps chunks compressed, if it can.
type FrameSource interface {
	Source
	// Stored is Chunk in the form in which the chunk is kept: frame says that it is a zstd frame.
	Stored(ctx context.Context, d starling.Digest, buf []byte) (data []byte, frame bool, err error)
}

// Stored reads a chunk as from keeps it.
func Stored(ctx context.Context, from Source, d starling.Digest, buf []byte) (data []byte, frame bool, err error) {
	if f, ok := from.(FrameSource); ok {
		return f.Stored(ctx, d, buf)
	}
	data, err = from.Chunk(ctx, d, buf)
	return data, false, err
}

// Store is a Source that takes blobs, up to a bound, evicting those used least
// recently that are not pinned.
type Store interface {
	Source
	// Put keeps a chunk; when it returns nil, the chunk survives a crash. ErrCorrupt:
	// data is not that of d. ErrFull: no room.
	Put(ctx context.Context, d starling.Digest, data []byte) error
	// PutFrame is Put for a chunk that is compressed.
	PutFrame(ctx context.Context, d starling.Digest, frame []byte) error
	// PutManifest keeps an envelope, in place of one it had. It does not judge it.
	PutManifest(ctx context.Context, artifact starling.Digest, envelope []byte) error
	// Pin has an artifact's envelope and the given chunks never evicted, whether or
	// not they are held yet, in place of those pinned for it before. Nil unpins them
	// and the envelope. The store keeps the slice. Pins do not survive a restart.
	Pin(artifact starling.Digest, chunks []starling.Digest)
	// Promise notes that an upload counts on the chunk or envelope of a digest. Promises do not survive a restart.
	Promise(d starling.Digest)
	// Drop deletes the chunk or envelope of a digest. It fails if that is pinned, or was promised after since.
	Drop(d starling.Digest, since time.Time) error
	// Demote makes an unpinned chunk or envelope the next to be evicted, until it is used or promised again.
	Demote(d starling.Digest)
	// Holds reports whether a chunk is stored. Unlike Stat, it does not count as a use.
	Holds(d starling.Digest) bool
	Usage() Usage
}

// Usage says what a store holds.
type Usage struct {
	UsedBytes   int64
	MaxBytes    int64
	PinnedBytes int64 // of those used
	Blobs       int
	Refused     uint64 // blobs for which a store on disk had no room
	Disk        Disk
	// Lost counts blobs found damaged, or deleted behind the store's back. When it
	// changes, a pinned blob that was held may be gone.
	Lost uint64
}

func checkChunk(d starling.Digest, data []byte) error {
	if len(data) == 0 || len(data) > starling.MaxChunkBytes {
		return fmt.Errorf("chunk %s: %w: %d bytes, want 1 to %d", d.Short(), starling.ErrCorrupt, len(data), starling.MaxChunkBytes)
	}
	if starling.DigestOf(data) != d {
		return fmt.Errorf("chunk %s: %w: the data does not match the digest", d.Short(), starling.ErrCorrupt)
	}
	return nil
}

// openFrame returns the chunk in a frame, in dst's memory if that is long enough, and checks it.
func openFrame(dst []byte, d starling.Digest, frame []byte) ([]byte, error) {
	size, ok := contentBytes(frame)
	if !ok {
		return nil, fmt.Errorf("chunk %s: %w: its frame does not declare its size", d.Short(), starling.ErrCorrupt)
	}
	data, err := decompress(dst, frame, size)
	if err != nil {
		return nil, fmt.Errorf("chunk %s: %w", d.Short(), err)
	}
	return data, checkChunk(d, data)
}

func checkEnvelope(d starling.Digest, envelope []byte) error {
	if len(envelope) == 0 || len(envelope) > artifact.MaxEnvelopeBytes {
		return fmt.Errorf("put manifest %s: %w: envelope of %d bytes, want 1 to %d", d.Short(), starling.ErrCorrupt, len(envelope), artifact.MaxEnvelopeBytes)
	}
	return nil
}
