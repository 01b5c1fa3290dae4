package agent

import (
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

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
