package neighbours

import (
	"cmp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
)

// sourceList is where to fetch an artifact that has this origin and these fetchers.
type sourceList struct {
	origin, fetchers string
	sources          []rpc.Source
}

// StableSources returns the sources of an artifact. fetchers are the regions that also fetch it, joined by spaces.
// The list is kept until its members change: reordering it with every
// measurement of a round trip would send the wants of all apps to the caches again.
func (d *Directories) StableSources(artifact starling.Digest, origin, fetchers, self string) []rpc.Source {
	d.mu.Lock()
	defer d.mu.Unlock()
	l, ok := d.sourceLists[artifact]
	if !ok || l.origin != origin || l.fetchers != fetchers {
		l = sourceList{origin, fetchers, d.sourcesLocked(artifact, origin, self, strings.Fields(fetchers))}
		d.sourceLists[artifact] = l
	}
	return l.sources
}

// DropSources forgets the sources of an artifact that is no longer needed.
func (d *Directories) DropSources(artifact starling.Digest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.sourceLists, artifact)
}

// resetSources has the sources of all artifacts computed again. The caller holds d.mu.
func (d *Directories) resetSources() {
	clear(d.sourceLists)
	d.changed.All = true
}

// TakeChanges moves the artifacts whose sources have changed to into.
func (d *Directories) TakeChanges(into *artifactset.Changes) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changed.MoveTo(into)
}

func (n *neighbour) holds(artifact starling.Digest) bool {
	_, ok := slices.BinarySearchFunc(n.placed, artifact, artifactset.Compare)
	return ok
}

// setPlaced records what the region's caches hold, and returns the artifacts that were added or removed.
func (n *neighbour) setPlaced(placed []starling.Digest) (changed []starling.Digest) {
	old := n.placed
	if slices.Equal(old, placed) {
		return nil
	}
	n.placed = slices.Clone(placed)
	slices.SortFunc(n.placed, artifactset.Compare)
	return artifactset.Differing(old, n.placed)
}

// Sources lists the other regions that can serve an artifact or a draft. Unlike StableSources, it keeps nothing.
func (d *Directories) Sources(artifact starling.Digest, origin, self string, fetchers []string) []rpc.Source {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sourcesLocked(artifact, origin, self, fetchers)
}

// sourcesLocked lists the other regions that can serve an artifact: its origin and those that hold all
// of it, then the remaining fetchers, each group nearest first. It omits regions without a live cache.
func (d *Directories) sourcesLocked(artifact starling.Digest, origin, self string, fetchers []string) []rpc.Source {
	out := []rpc.Source{}
	for name, n := range d.regions {
		holds := name == origin || n.holds(artifact)
		if name == self || !holds && !slices.Contains(fetchers, name) {
			continue
		}
		if len(n.live) > 0 {
			out = append(out, rpc.Source{Region: name, Caches: n.live, Origin: name == origin, Fetching: !holds})
		}
	}
	group := func(s rpc.Source) int {
		if s.Fetching {
			return 1
		}
		return 0
	}
	slices.SortFunc(out, func(a, b rpc.Source) int {
		return cmp.Or(cmp.Compare(group(a), group(b)), cmp.Compare(d.regions[a.Region].rtt, d.regions[b.Region].rtt), cmp.Compare(a.Region, b.Region))
	})
	return out
}

// HasPlaced reports whether another region has said that its caches hold an artifact.
func (d *Directories) HasPlaced(region string, artifact starling.Digest) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, ok := d.regions[region]
	return ok && n.holds(artifact)
}

// Holding lists the other regions that have said that their caches hold an artifact, in any order.
func (d *Directories) Holding(artifact starling.Digest) (regions []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, n := range d.regions {
		if n.holds(artifact) {
			regions = append(regions, name)
		}
	}
	return regions
}
