package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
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

// offer announces the chunks of m that other releases on this machine hold, before they are copied into the new one.
// Copying takes time in proportion to the artifact's size. Peers would treat a machine that is silent for so long as
// stalled, and fetch its share from the caches. The preparing worker calls offer.
func (d *download) offer(m *starling.Manifest) {
	if m.MultiArch() { // only some peers may get the offer, and they are known only after joining
		return
	}
	have, missing := swarm.NewBitmap(len(m.Chunks)), m.Bytes()
	for i := range m.Chunks {
		if _, ok := d.f.catalog.stat(m.Chunks[i].Digest); ok {
			have.Set(i)
			missing -= int64(m.Chunks[i].Size)
		}
	}
	if missing < m.Bytes() {
		d.f.run.post(chunksOffered{d: d, chunks: m.Chunks, have: have, later: missing <= swarm.MaxTreeBytes})
	}
}

// chunksOffered makes the machine a seed until the download joins the swarm.
type chunksOffered struct {
	light
	d      *download
	chunks []starling.Chunk
	have   swarm.Bitmap
	later  bool // only once a neighbour uses the swarm, because an announcement ends the use of the trees
}

func (e chunksOffered) owner() *app { return e.d.app }

func (e chunksOffered) apply() {
	d, f := e.d, e.d.f
	if d.deferredOffer = nil; e.later {
		e.later, d.deferredOffer = false, &e
		return
	}
	if d.ended || f.taking(d.artifact) || f.refuses(d.artifact) != nil || !f.freeSlot(d.artifact) {
		return
	}
	d.offered = e.chunks
	f.step(swarm.Begin{Artifact: d.artifact, Chunks: e.chunks, Have: e.have, Seed: true})
	f.step(swarm.Members{Artifact: d.artifact, Members: f.targets(d.sel)})
}

// withdrawOffer takes back an offer that the download has not yet replaced by joining the swarm.
func (d *download) withdrawOffer() {
	chunks := d.offered
	d.offered, d.deferredOffer = nil, nil
	if chunks == nil || d.f.taking(d.artifact) || d.f.refuses(d.artifact) != nil {
		return
	}
	// End alone would not tell the peers.
	d.f.step(swarm.Begin{Artifact: d.artifact, Chunks: chunks, Have: swarm.NewBitmap(len(chunks)), Seed: true})
	d.f.step(swarm.End{Artifact: d.artifact})
}

// offerDamaged reports that an offered chunk is corrupt. More may be, and peers distrust a machine that repeatedly
// lacks what it announced.
type offerDamaged struct {
	light
	d *download
}

func (e offerDamaged) owner() *app { return e.d.app }

func (e offerDamaged) apply() { e.d.withdrawOffer() }
