package control

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/internal/base/sorteddiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// changedArtifacts collects the artifacts that a reader has to examine again.
type changedArtifacts struct {
	all  bool
	some map[starling.Digest]bool
}

// maxChangedArtifacts bounds a changedArtifacts whose reader is not running.
const maxChangedArtifacts = 1 << 14

func (c *changedArtifacts) add(artifact starling.Digest) {
	if c.all = c.all || len(c.some) >= maxChangedArtifacts; c.all {
		return
	}
	if c.some == nil {
		c.some = map[starling.Digest]bool{}
	}
	c.some[artifact] = true
}

// moveTo adds the changes to another collection, and forgets them.
func (c *changedArtifacts) moveTo(other *changedArtifacts) {
	other.all = other.all || c.all
	for artifact := range c.some {
		other.add(artifact)
	}
	*c = changedArtifacts{}
}

// differingDigests returns those that only one of two sorted lists has.
func differingDigests(old, next []starling.Digest) (out []starling.Digest) {
	for i, j := range sorteddiff.Pairs(old, next, func(a, b *starling.Digest) int { return compareDigests(*a, *b) }) {
		if i < 0 {
			out = append(out, next[j])
		} else if j < 0 {
			out = append(out, old[i])
		}
	}
	return out
}

// placer remembers which artifacts may need a decision on their placement.
type placer struct {
	edition   raftfsm.Edition
	placed    []starling.Digest
	unsettled changedArtifacts
}

// placings decides which artifacts the region's caches hold, and which no longer.
func (r *LeaderState) placings(v raftfsm.View) (out []Decision) {
	for _, d := range r.unsettledArtifacts(v) {
		switch wanted, placed := r.WantList.has(d), v.Placed(d); {
		case placed && (!wanted || r.Caches.holding(d).empty): // what is no longer wanted may be evicted at any time
			out = append(out, Decision{raftfsm.TypeArtifactPlaced, raftfsm.ArtifactPlaced{Artifact: d, Lost: true}})
		case placed == wanted:
			continue
		case r.Caches.covered(d, r.Conf.Replicas):
			out = append(out, Decision{raftfsm.TypeArtifactPlaced, raftfsm.ArtifactPlaced{Artifact: d}})
		}
		r.placer.unsettled.add(d) // a decision may not be committed
	}
	return out
}

// unsettledArtifacts takes those that awaited a decision, or have changed in the state, the wants or the caches. They are sorted.
func (r *LeaderState) unsettledArtifacts(v raftfsm.View) []starling.Digest {
	p := &r.placer
	var due changedArtifacts
	p.unsettled.moveTo(&due)
	r.WantList.takeChanges(&due)
	r.Caches.takeChanges(&due)
	list := slices.Collect(maps.Keys(due.some))
	if e := v.PlacedEdition(); e != p.edition {
		placed := r.Placed(v)
		list, p.edition, p.placed = append(list, differingDigests(p.placed, placed)...), e, placed
	}
	if due.all {
		list = append(list, p.placed...)
		for _, w := range r.Wants().Wants {
			list = append(list, w.Artifact)
		}
	}
	slices.SortFunc(list, compareDigests)
	return slices.Compact(list)
}

// tableCache holds a list that is read from the state far more often than it changes.
type tableCache[T any] struct {
	mu      sync.Mutex
	edition raftfsm.Edition
	items   []T
}

func (c *tableCache[T]) get(edition raftfsm.Edition, read func() []T) []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if edition != c.edition {
		c.edition, c.items = edition, read()
	}
	return c.items
}

// Placed returns v.PlacedAll(). The result is shared and must not be modified.
func (r *LeaderState) Placed(v raftfsm.View) []starling.Digest {
	return r.placedCache.get(v.PlacedEdition(), v.PlacedAll)
}

// goals returns v.Goals(). The result is shared and must not be modified.
func (r *LeaderState) goals(v raftfsm.View) []*starling.Goal {
	return r.goalCache.get(v.GoalsEdition(), v.Goals)
}

// sourceList is where to fetch an artifact, for a claim with that origin and those fetchers.
type sourceList struct {
	origin, fetchers string
	sources          []rpc.Source
}

// stableSources returns the sources of a claim. The list is kept until its members change: reordering it with every
// measurement of a round trip would send the wants of all apps to the caches again.
func (d *Directories) stableSources(c *claim, self string) []rpc.Source {
	d.mu.Lock()
	defer d.mu.Unlock()
	l, ok := d.sourceLists[c.artifact]
	if !ok || l.origin != c.origin || l.fetchers != c.fetchers {
		l = sourceList{c.origin, c.fetchers, d.sourcesLocked(c.artifact, c.origin, self, strings.Fields(c.fetchers))}
		d.sourceLists[c.artifact] = l
	}
	return l.sources
}

// dropSources forgets the sources of an artifact that is no longer needed.
func (d *Directories) dropSources(artifact starling.Digest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.sourceLists, artifact)
}

// resetSources has the sources of all artifacts computed again. The caller holds d.mu.
func (d *Directories) resetSources() {
	clear(d.sourceLists)
	d.changed.all = true
}

func (d *Directories) takeChanges(into *changedArtifacts) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changed.moveTo(into)
}

func compareDigests(a, b starling.Digest) int { return bytes.Compare(a[:], b[:]) }

func (n *neighbour) holds(artifact starling.Digest) bool {
	_, ok := slices.BinarySearchFunc(n.placed, artifact, compareDigests)
	return ok
}

// setPlaced records what the region's caches hold, and returns the artifacts that were added or removed.
func (n *neighbour) setPlaced(placed []starling.Digest) (changed []starling.Digest) {
	old := n.placed
	if slices.Equal(old, placed) {
		return nil
	}
	n.placed = slices.Clone(placed)
	slices.SortFunc(n.placed, compareDigests)
	return differingDigests(old, n.placed)
}
