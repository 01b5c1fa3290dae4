package artifact

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const fetchDownloads = 4 // chunks at a time

// Source serves manifests and chunks, as a region's caches do.
type Source interface {
	Manifest(ctx context.Context, artifact starling.Digest) (envelope []byte, err error)
	Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error)
}

// Fetch writes an artifact's files to FilesDir in an existing directory, and checks each chunk. verify is Verify with the
// caller's credentials. Each request is retried for retryFor while the source is unavailable.
func Fetch(ctx context.Context, dir string, digest starling.Digest, from Source,
	verify func(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error), retryFor time.Duration,
) (_ *starling.Manifest, err error) {
	var envelope []byte
	if err := retry.For(ctx, retryFor, func(ctx context.Context) (err error) {
		envelope, err = from.Manifest(ctx, digest)
		return err
	}); err != nil {
		return nil, err
	}
	m, _, err := verify(envelope, digest)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	tree, err := CreateTree(root, digest, m)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tree.Close()) }()
	g, fetching := errgroup.WithContext(ctx)
	g.SetLimit(fetchDownloads)
	for i, chunk := range m.Chunks {
		g.Go(func() error {
			return retry.For(fetching, retryFor, func(ctx context.Context) error {
				data, err := from.Chunk(ctx, chunk.Digest, nil)
				if err != nil {
					return err
				}
				return tree.WriteChunk(i, data)
			})
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return m, tree.Finish(ctx)
}
