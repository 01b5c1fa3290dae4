package node

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// both is what a process serves that is a cache and a machine: its store first, then
// the releases on its disk.
type both struct{ store, releases blobcache.Source }

// Stat implements blobcache.Source.
func (b both) Stat(d starling.Digest) (int, bool) {
	if n, ok := b.store.Stat(d); ok {
		return n, true
	}
	return b.releases.Stat(d)
}

// Chunk implements blobcache.Source.
func (b both) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	data, err := b.store.Chunk(ctx, d, buf)
	if errors.Is(err, starling.ErrNotFound) {
		return b.releases.Chunk(ctx, d, buf)
	}
	return data, err
}

// Stored implements blobcache.FrameSource.
func (b both) Stored(ctx context.Context, d starling.Digest, buf []byte) (data []byte, frame bool, err error) {
	data, frame, err = blobcache.Stored(ctx, b.store, d, buf)
	if errors.Is(err, starling.ErrNotFound) {
		return blobcache.Stored(ctx, b.releases, d, buf)
	}
	return data, frame, err
}

// Wait implements blobcache.Source. It waits for the store alone: what is to come for a
// cache comes there.
func (b both) Wait(ctx context.Context, d starling.Digest) error {
	if _, ok := b.releases.Stat(d); ok {
		return nil
	}
	return b.store.Wait(ctx, d)
}

// Manifest implements blobcache.Source.
func (b both) Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error) {
	envelope, err := b.store.Manifest(ctx, artifact)
	if errors.Is(err, starling.ErrNotFound) {
		return b.releases.Manifest(ctx, artifact)
	}
	return envelope, err
}

// WaitManifest implements blobcache.Source. Like Wait, it waits for the store alone.
func (b both) WaitManifest(ctx context.Context, artifact starling.Digest) error {
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if b.releases.WaitManifest(ended, artifact) == nil || b.store.WaitManifest(ctx, artifact) == nil {
		return nil
	}
	return b.releases.WaitManifest(ended, artifact)
}

func (p *Process) verifiedManifest(envelope []byte, artifact starling.Digest) (*starling.Manifest, error) {
	m, _, err := p.verify(envelope, artifact)
	return m, err
}
