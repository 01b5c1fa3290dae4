package buildcache

import (
	"context"
	"encoding/json"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxIndexBytes bounds an encoded index.
const MaxIndexBytes = 64 << 10

// Index is the root record of a saved cache. A worker signs it, and the digest of the signed index identifies the
// cache.
type Index struct {
	App     string           `json:"app"` // the only app that may restore the cache
	Listing []starling.Chunk `json:"listing"`
	Bytes   int64            `json:"bytes"` // total size of the files
	// ColdMS is the duration of the last build command that started with an empty cache, or 0 if unknown. A restore should
	// not take longer.
	ColdMS int64 `json:"cold_ms,omitempty"`
	// Begun is the lease of the build that last reset the cache, or 0 if unknown. Older local copies must not be used.
	Begun uint64 `json:"begun,omitempty"`
}

// DecodeIndex parses an index whose signature the caller has verified. It returns ErrForbidden if the index belongs to
// another app.
func DecodeIndex(b []byte, app string) (*Index, error) {
	var x Index
	if len(b) > MaxIndexBytes {
		return nil, fmt.Errorf("saved cache: %w: index of %d bytes", starling.ErrCorrupt, len(b))
	}
	if err := json.Unmarshal(b, &x); err != nil {
		return nil, fmt.Errorf("saved cache: %w: %w", starling.ErrCorrupt, err)
	}
	if x.App != app {
		return nil, fmt.Errorf("saved cache: %w: it belongs to app %.80q, not %s", starling.ErrForbidden, x.App, app)
	}
	size := 0
	for _, c := range x.Listing {
		if c.Size < 1 || c.Size > starling.MaxChunkBytes {
			return nil, fmt.Errorf("saved cache: %w: a part of %d bytes", starling.ErrCorrupt, c.Size)
		}
		size += c.Size
	}
	if size > MaxListingBytes || x.Bytes < 0 || x.ColdMS < 0 {
		return nil, fmt.Errorf("saved cache: %w: a number is out of bounds", starling.ErrCorrupt)
	}
	return &x, nil
}

// StoreListing uploads a listing and returns its chunks, for Index.Listing.
func StoreListing(ctx context.Context, l *Listing, to Store) ([]starling.Chunk, error) {
	b := l.Encode()
	if len(b) > MaxListingBytes {
		return nil, fmt.Errorf("save cache: its listing of %d bytes exceeds the limit of %d", len(b), MaxListingBytes)
	}
	var parts []starling.Chunk
	for len(b) > 0 {
		part := b[:min(len(b), starling.MaxChunkBytes)]
		b = b[len(part):]
		c := starling.Chunk{Digest: starling.DigestOf(part), Size: len(part)}
		if err := putMissing(ctx, to, c.Digest, part); err != nil {
			return nil, fmt.Errorf("save cache: %w", err)
		}
		parts = append(parts, c)
	}
	return parts, nil
}

// FetchListing reads the listing of an index.
func FetchListing(ctx context.Context, x *Index, from Source) (*Listing, error) {
	size := 0
	for _, c := range x.Listing {
		size += c.Size
	}
	all := make([]byte, size)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(downloads)
	at := 0
	for _, c := range x.Listing {
		part := all[at:][:c.Size:c.Size]
		at += c.Size
		g.Go(func() error {
			data, err := from.Chunk(ctx, c.Digest, part)
			if err != nil {
				return err
			}
			if len(data) != len(part) {
				return fmt.Errorf("%w: a part of %d bytes, want %d", starling.ErrCorrupt, len(data), len(part))
			}
			copy(part, data) // a no-op if the source read into part
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, fmt.Errorf("saved cache: %w", err)
	}
	l, err := Decode(all)
	if err == nil && l.Bytes() > x.Bytes { // the caller has checked the disk space against x.Bytes
		return nil, fmt.Errorf("saved cache: %w: its files total %d bytes, but its index says %d", starling.ErrCorrupt, l.Bytes(), x.Bytes)
	}
	return l, err
}
