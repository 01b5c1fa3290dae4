package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// prepareRelease opens a partly downloaded release, or gets the manifest from one of the sources and creates the directory.
// It also returns the bytes that the new directory has taken from earlier releases.
func prepareRelease(ctx context.Context, d *download, sources []manifestSource, staged bool) (_ *release, reused int64, _ error) {
	rel, err := openRelease(d.dir, d.artifact)
	switch {
	case err == nil:
		d.retired.discard()
		if !rel.perArch {
			d.offer(rel.manifest)
		}
		buf := bufpool.Get(starling.MaxChunkBytes)
		defer bufpool.Put(buf)
		if err := rel.tree.Recover(ctx, *buf); err != nil {
			return nil, 0, errors.Join(err, rel.close())
		}
		return rel, 0, nil
	case !errors.Is(err, starling.ErrNotFound):
		d.log.Warn("the artifact's data on disk is unusable", "error", err)
	}
	m, payload, envelope, err := getManifest(ctx, d, sources)
	if err != nil {
		return nil, 0, err
	}
	defer d.retired.discard() // also after an error, since a retry may need the space
	if staged {
		if err := checkStagingRoom(d.app.a.conf.DataDir, m, 1); err != nil {
			return nil, 0, err
		}
	}
	if rel, err = createRelease(d.dir, d.artifact, m, payload, envelope, d.createTree); err != nil {
		return nil, 0, err
	}
	for i, c := range rel.manifest.Chunks {
		if rel.tree.Has(i) {
			reused += int64(c.Size)
		}
	}
	return rel, reused, nil
}

// cloneChunks copies the chunks that other local releases hold, and returns their size in bytes. For a corrupt copy it
// calls damaged, and leaves the chunk to the swarm.
func cloneChunks(ctx context.Context, rel *release, c *catalog, damaged func()) (int64, error) {
	var local int64
	others := c.all()
	for i, chunk := range rel.manifest.Chunks {
		if err := ctx.Err(); err != nil {
			return local, err
		}
		if rel.tree.Has(i) {
			continue
		}
		for _, from := range others {
			err := from.cloneInto(rel.tree, i, chunk.Digest)
			if err == nil {
				local += int64(chunk.Size)
				break
			}
			if errors.Is(err, starling.ErrCorrupt) {
				damaged()
			} else if !errors.Is(err, starling.ErrNotFound) {
				return local, fmt.Errorf("clone chunk: %w", err)
			}
		}
	}
	return local, nil
}
