package control

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/rpc"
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

// keepSources forgets the sources of artifacts that are no longer needed.
func (d *Directories) keepSources(needs map[starling.Digest]claim) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.sourceLists) > len(needs) {
		maps.DeleteFunc(d.sourceLists, func(artifact starling.Digest, _ sourceList) bool { return needs[artifact].artifact.IsZero() })
	}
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
	for _, artifact := range n.placed {
		for len(old) > 0 && compareDigests(old[0], artifact) < 0 {
			changed, old = append(changed, old[0]), old[1:]
		}
		if len(old) > 0 && old[0] == artifact {
			old = old[1:]
		} else {
			changed = append(changed, artifact)
		}
	}
	return append(changed, old...)
}
