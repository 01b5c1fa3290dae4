package upkeep_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/blobcache/internal/blobtest"
	"github.com/starlingdeploy/starling/blobcache/upkeep"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// cache holds artifacts of one 1 MiB chunk. An artifact has the digest of its chunk, and that digest is its envelope.
type cache struct {
	upkeep.Config
	t         *testing.T
	dir       string
	originals neighbour
}

type neighbour map[starling.Digest][]byte

func (n neighbour) Get(_ context.Context, d starling.Digest) ([]byte, error)      { return n[d], nil }
func (n neighbour) Manifest(_ context.Context, d starling.Digest) ([]byte, error) { return d[:], nil }

func verify(envelope []byte, artifact starling.Digest) (*starling.Manifest, error) {
	if !bytes.Equal(envelope, artifact[:]) {
		return nil, starling.ErrCorrupt
	}
	return &starling.Manifest{Chunks: []starling.Chunk{{Digest: artifact}}}, nil
}

func newCache(t *testing.T, maxBytes int64) *cache {
	c, log := &cache{t: t, dir: t.TempDir(), originals: neighbour{}}, slog.New(slog.DiscardHandler)
	store, err := blobcache.OpenStore(c.dir, maxBytes, log)
	c.check(err)
	t.Cleanup(func() { c.check(store.Close()) })
	c.Config = upkeep.Config{Store: store, Others: c.originals, Verify: verify, Logger: log}
	return c
}

func (c *cache) check(errs ...error) {
	c.t.Helper()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cache) push() starling.Digest {
	d, data := blobtest.ChunkOf(c.t, len(c.originals), 1<<20)
	c.originals[d] = data
	c.check(c.Store.Put(c.t.Context(), d, data), c.Store.PutManifest(c.t.Context(), d, d[:]))
	return d
}

func (c *cache) deploy() starling.Digest {
	d := c.push()
	c.Store.Pin(d, []starling.Digest{d})
	c.Store.Pin(d, nil)
	return d
}

func (c *cache) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	defer cancel()
	c.Run(ctx)
}

func TestDamageIsRepairedAtABoundedRate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, files := newCache(t, 1<<30), map[string][]byte{}
		for range 12 {
			d := c.push()
			files[filepath.Join(c.dir, "chunks", d.Hex()[:2], d.Hex())], files[filepath.Join(c.dir, "manifests", d.Hex())] = c.originals[d], d[:]
		}
		n := 0
		for name, data := range files {
			c.check(os.Remove(name))
			if n++; n%3 > 0 { // deleted, overwritten, or also truncated
				c.check(os.WriteFile(name, make([]byte, len(data)/(n%3)), 0o600))
			}
		}
		intact := func() (count, size int) {
			for name, want := range files {
				if got, err := os.ReadFile(name); err == nil && bytes.Equal(got, want) {
					count, size = count+1, size+len(got)
				}
			}
			return count, size
		}
		c.runFor(30*time.Second + time.Second/2)
		if count, size := intact(); count == 0 || size > 5<<20 {
			t.Errorf("%d bytes were checked in half a second", size)
		}
		c.runFor(time.Minute)
		if count, _ := intact(); count != len(files) {
			t.Errorf("%d of %d files are intact", count, len(files))
		}
	})
}

func TestBusyAppDoesNotEvictListedReleasesOrNewPushes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCache(t, 6<<20)
		listed, pushed := c.deploy(), c.push()
		c.Listed = func(context.Context) ([]starling.Digest, error) { return []starling.Digest{listed}, nil }
		for _, wantPush := range []bool{true, false} {
			for range 6 {
				c.deploy()
				c.runFor(3 * time.Second)
			}
			if !c.Store.Holds(listed) || c.Store.Holds(pushed) != wantPush {
				t.Errorf("listed: %t; pushed: %t, want %t", c.Store.Holds(listed), c.Store.Holds(pushed), wantPush)
			}
			time.Sleep(25 * time.Hour)
			c.runFor(3 * time.Second)
		}
	})
}
