// Package objectstore reads and writes objects in an S3-compatible service or in a directory. It knows nothing about
// their content: see objectstore/layout.
//
//   - config.go: the object_store block. credentials.go: access keys. export.go: what other hosts get of them.
//   - probe.go: a test of access, with advice for each failure.
//   - s3.go, transport.go: S3 and the bounds of its requests. directory.go: file systems.
package objectstore

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of requests.
const (
	requestWithin     = 30 * time.Second // plus the time for its bytes at minBytesPerSecond
	minBytesPerSecond = 64 << 10
	listWithin        = time.Hour // for all pages
	maxListedKeys     = 10_000_000
	maxReplyBytes     = 16 << 20 // of a reply that is not an object
	maxAttempts       = 4
	maxConnections    = 64 // idle connections to a service, or concurrent calls to a file system
)

// Bucket stores objects under keys whose parts are separated by slashes. It is safe for concurrent use. A write or
// deletion that returns an error may still take effect at any later time.
type Bucket interface {
	// Put stores an object atomically. The caller must not modify data afterwards.
	Put(ctx context.Context, key string, data []byte) error
	// Get reads an object, possibly into buf. It returns ErrNotFound if the object is absent, and ErrCorrupt if it
	// exceeds maxBytes.
	Get(ctx context.Context, key string, maxBytes int, buf []byte) ([]byte, error)
	// List returns all keys with a prefix, in any order. It never returns a partial list.
	List(ctx context.Context, prefix string, depth Depth) ([]string, error)
	// Delete removes an object, which need not exist.
	Delete(ctx context.Context, key string) error
}

// Depth selects what List returns.
type Depth bool

// The depths of a listing.
const (
	Recursive Depth = true
	Shallow   Depth = false // each subdirectory is one key that ends with a slash
)

var errTooManyKeys = fmt.Errorf("more than %d objects", maxListedKeys)

func transferTime(bytes int64) time.Duration {
	return requestWithin + time.Duration(max(0, bytes)/minBytesPerSecond)*time.Second
}

// readObject reads an object of the given size, which is negative if unknown.
func readObject(r io.Reader, size int64, maxBytes int, buf []byte) (_ []byte, err error) {
	if size < 0 {
		buf, err = io.ReadAll(io.LimitReader(r, int64(maxBytes)+1))
		size = int64(len(buf))
	} else if size <= int64(maxBytes) {
		buf = slices.Grow(buf[:0], int(size))[:size]
		_, err = io.ReadFull(r, buf)
	}
	if size > int64(maxBytes) {
		return nil, fmt.Errorf("%w: the object exceeds %d bytes", starling.ErrCorrupt, maxBytes)
	}
	return buf, err
}
