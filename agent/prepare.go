package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// prepareRelease opens a partly downloaded release, or gets the manifest from one of the sources and creates the directory.
func prepareRelease(ctx context.Context, d *download, sources []starling.Node) (*release, error) {
	rel, err := openRelease(d.dir, d.artifact)
	switch {
	case err == nil:
		if !rel.perArch {
			d.offer(rel.manifest)
		}
		buf := d.f.buffers.get(starling.MaxChunkBytes)
		defer d.f.buffers.put(buf)
		if err := rel.tree.Recover(ctx, buf); err != nil {
			return nil, errors.Join(err, rel.close())
		}
		return rel, nil
	case !errors.Is(err, starling.ErrNotFound):
		d.log.Warn("the artifact's data on disk is unusable", "error", err)
	}
	if envelope, err := d.f.catalog.envelope(d.artifact); err == nil { // another app has it
		if m, payload, err := d.verify(envelope, d.artifact); err == nil {
			return createRelease(d.dir, d.artifact, m, payload, envelope)
		}
	}
	var problems []error
	for _, n := range sources {
		m, payload, envelope, err := manifestFrom(ctx, d, n)
		if err == nil {
			d.offer(m)
			return createRelease(d.dir, d.artifact, m, payload, envelope)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		problems = append(problems, fmt.Errorf("%s: %w", n.Name, err))
	}
	if len(problems) == 0 {
		return nil, fmt.Errorf("get manifest: no cache or peer is available: %w", starling.ErrUnavailable)
	}
	return nil, fmt.Errorf("get manifest: %w", errors.Join(problems...))
}

func manifestFrom(ctx context.Context, d *download, n starling.Node) (m *starling.Manifest, payload, envelope []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	if envelope, err = d.f.blobs.GetManifest(ctx, n.Addr, d.artifact); err != nil {
		return nil, nil, nil, err
	}
	if m, payload, err = d.verify(envelope, d.artifact); err != nil {
		return nil, nil, nil, err
	}
	return m, payload, envelope, nil
}

// manifestSources lists the nodes to ask for a manifest: caches first, then some machines that match sel. Each group is
// shuffled to spread the load.
func (f *swarmRunner) manifestSources(sel starling.Selector) []starling.Node {
	var caches, machines []starling.Node
	for _, n := range f.caches {
		caches = append(caches, n)
	}
	for _, n := range f.machines {
		if n.Name != f.node.Name && !f.distrusted[n.Name] && sel.Matches(&n) {
			machines = append(machines, n)
		}
	}
	for _, nodes := range [][]starling.Node{caches, machines} {
		rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	}
	// At most half of the slots go to caches, so that machines are tried if all caches are down.
	out := append(caches[:min(len(caches), maxManifestSources/2)], machines...)
	return out[:min(len(out), maxManifestSources)]
}

// cloneChunks copies the chunks that other local releases hold, and returns their size in bytes. For a corrupt copy it
// calls damaged, and leaves the chunk to the swarm.
func cloneChunks(ctx context.Context, rel *release, c *catalog, pool *buffers, damaged func()) (int64, error) {
	var local int64
	others := c.all()
	buf := pool.get(starling.MaxChunkBytes)
	defer pool.put(buf)
	for i, chunk := range rel.manifest.Chunks {
		if err := ctx.Err(); err != nil {
			return local, err
		}
		if rel.tree.Has(i) {
			continue
		}
		for _, from := range others {
			err := from.cloneInto(rel.tree, i, chunk.Digest, buf)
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
