package placement

import (
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
)

// Placer remembers which artifacts may need a decision on their placement.
type Placer struct {
	edition   raftfsm.Edition
	placed    []starling.Digest
	unsettled artifactset.Changes
}

// Next decides which artifacts the region's caches hold, and which no longer. allPlaced returns View.PlacedAll, which
// the caller may have cached.
func (p *Placer) Next(v raftfsm.View, allPlaced func(raftfsm.View) []starling.Digest, wants *WantList, caches *CacheBoard, replicas int) (out []raftfsm.ArtifactPlaced) {
	for _, d := range p.unsettledArtifacts(v, allPlaced, wants, caches) {
		switch wanted, placed := wants.has(d), v.Placed(d); {
		case placed && (!wanted || caches.holding(d).empty): // what is no longer wanted may be evicted at any time
			out = append(out, raftfsm.ArtifactPlaced{Artifact: d, Lost: true})
		case placed == wanted:
			continue
		case caches.covered(d, replicas):
			out = append(out, raftfsm.ArtifactPlaced{Artifact: d})
		}
		p.unsettled.Add(d) // a decision may not be committed
	}
	return out
}

// unsettledArtifacts takes those that awaited a decision, or have changed in the state, the wants or the caches. They are sorted.
func (p *Placer) unsettledArtifacts(v raftfsm.View, allPlaced func(raftfsm.View) []starling.Digest, wants *WantList, caches *CacheBoard) []starling.Digest {
	var due artifactset.Changes
	p.unsettled.MoveTo(&due)
	wants.takeChanges(&due)
	caches.takeChanges(&due)
	list := slices.Collect(maps.Keys(due.Some))
	if e := v.PlacedEdition(); e != p.edition {
		placed := allPlaced(v)
		list, p.edition, p.placed = append(list, artifactset.Differing(p.placed, placed)...), e, placed
	}
	if due.All {
		list = append(list, p.placed...)
		for _, w := range wants.Current().Wants {
			list = append(list, w.Artifact)
		}
	}
	slices.SortFunc(list, artifactset.Compare)
	return slices.Compact(list)
}
