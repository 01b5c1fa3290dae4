package control

import (
	"bytes"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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
