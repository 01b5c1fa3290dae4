// Package upkeep runs a cache's background tasks: it keeps disk space free, checks and repairs blobs, and orders them for eviction.
package upkeep

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	trimEvery = 5 * time.Second

	scrubBytesPerSecond = 8 << 20
	scrubMinBlobBytes   = 128 << 10 // what a small blob counts as, which bounds reads to 64 a second
	scrubMinPause       = 30 * time.Second
	scrubPauseFactor    = 5 // the pause after a pass, as a multiple of its duration

	rankMinPause    = 2 * time.Second
	rankMaxPause    = time.Hour
	rankPauseFactor = 50
	requestWithin   = 10 * time.Second
)

// Config holds the dependencies of Run.
type Config struct {
	Store  *blobcache.DiskStore
	Others Caches
	Verify func(envelope []byte, artifact starling.Digest) (*starling.Manifest, error)
	// Listed returns the artifacts of all releases that a rollback can return to.
	Listed func(ctx context.Context) ([]starling.Digest, error)
	Logger *slog.Logger
}

// Caches reads from the region's other caches.
type Caches interface {
	Get(ctx context.Context, d starling.Digest) ([]byte, error)
	Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error)
}

// Run returns when ctx ends.
func (c *Config) Run(ctx context.Context) {
	var wg sync.WaitGroup
	repeat := func(pause func(took time.Duration) time.Duration, pass func(context.Context)) {
		wg.Go(func() {
			for took := time.Duration(0); retry.Sleep(ctx, pause(took)) == nil; {
				began := time.Now()
				pass(ctx)
				took = time.Since(began)
			}
		})
	}
	repeat(func(time.Duration) time.Duration { return trimEvery }, c.trim)
	repeat(func(took time.Duration) time.Duration { return max(scrubMinPause, scrubPauseFactor*took) }, c.scrub)
	repeat(func(took time.Duration) time.Duration {
		return min(max(rankMinPause, rankPauseFactor*took), rankMaxPause)
	}, c.rank)
	wg.Wait()
}

func (c *Config) trim(context.Context) {
	if err := c.Store.Trim(); err != nil {
		c.Logger.Warn("cannot free disk space", "error", err)
	}
}

func (c *Config) scrub(ctx context.Context) {
	for blob := range c.Store.Scrub(c.envelopeIntact) {
		if errors.Is(blob.Err, starling.ErrCorrupt) {
			if err := c.repair(ctx, blob); err != nil { // the replicator has more sources for what is pinned
				c.Logger.Info("no other cache of the region replaced a damaged blob", "digest", blob.Digest.String(), "error", err)
			}
		} else if blob.Err != nil {
			c.Logger.Warn("cannot check a blob", "digest", blob.Digest.String(), "error", blob.Err)
		}
		if retry.Sleep(ctx, time.Duration(max(blob.Bytes, scrubMinBlobBytes))*time.Second/scrubBytesPerSecond) != nil {
			return
		}
	}
}

// envelopeIntact accepts an untrusted signer, because a wrong clock or CA file must not delete anything.
func (c *Config) envelopeIntact(envelope []byte, artifact starling.Digest) bool {
	_, err := c.Verify(envelope, artifact)
	return !errors.Is(err, starling.ErrCorrupt)
}

func (c *Config) repair(ctx context.Context, blob blobcache.Checked) error {
	ctx, cancel := context.WithTimeout(ctx, requestWithin)
	defer cancel()
	get, put := c.Others.Get, c.Store.Put
	if blob.Manifest {
		get, put = c.Others.Manifest, c.Store.PutManifest
	}
	data, err := get(ctx, blob.Digest)
	if err == nil && blob.Manifest {
		_, err = c.Verify(data, blob.Digest)
	}
	if err != nil {
		return err
	}
	return put(ctx, blob.Digest, data)
}

// rank makes the store evict listed releases last.
func (c *Config) rank(ctx context.Context) {
	if u := c.Store.Usage(); u.UsedBytes < u.Capacity()/2 {
		return
	}
	request, cancel := context.WithTimeout(ctx, requestWithin)
	defer cancel()
	listed, err := c.Listed(request)
	if err != nil {
		c.Logger.Debug("cannot list the releases; evicting by last use", "error", err)
		return
	}
	keep := map[starling.Digest]bool{}
	for _, artifact := range listed {
		if ctx.Err() != nil {
			return
		}
		m, err := c.manifest(ctx, artifact)
		if keep[artifact] = true; err != nil {
			c.Logger.Debug("cannot read the manifest of a listed release", "artifact", artifact.String(), "error", err)
			continue
		}
		for _, chunk := range m.Chunks {
			if c.Store.Holds(chunk.Digest) {
				keep[chunk.Digest] = true
			}
		}
	}
	c.Store.Prefer(keep)
}

// manifest reads from the store, which has the manifest of every artifact that it has pinned.
func (c *Config) manifest(ctx context.Context, artifact starling.Digest) (*starling.Manifest, error) {
	envelope, err := c.Store.Manifest(ctx, artifact)
	if err != nil {
		return nil, err
	}
	return c.Verify(envelope, artifact)
}
