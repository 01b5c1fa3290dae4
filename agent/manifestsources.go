package agent

import (
	"math/rand/v2"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The machines that fetch an artifact form a tree for its manifest, in their rendezvous order. The roots ask a cache,
// and the others their parent. A parent always precedes its children in that order, so machines that disagree about the
// members cannot wait for each other. A cell of 1,500 machines has four levels.
const (
	manifestRoots      = 4
	manifestChildren   = 8
	maxManifestSources = 8 // asked in one round, besides the one that is awaited
)

// manifestSource is a node to ask for a manifest.
type manifestSource struct {
	starling.Node
	cache bool
	await bool // the request waits for the manifest to arrive there
}

// manifestSources lists the nodes to ask for a download's manifest: its parent unless this machine is a root, then
// caches, then some machines. Each group is shuffled to spread the load.
func (d *download) manifestSources() []manifestSource {
	f := d.f
	idle := map[string]bool{}
	if learned := d.app.a.learned; learned != nil {
		for _, name := range learned.idle {
			idle[name] = true
		}
	}
	machines := make(nodeList, 0, len(f.machines))
	fetching := append(make([]string, 0, len(f.machines)+1), f.node.Name)
	for _, n := range f.machines {
		if n.Name != f.node.Name && !f.distrusted[n.Name] && d.sel.Matches(n) {
			machines = append(machines, n)
			if !idle[n.Name] {
				fetching = append(fetching, n.Name)
			}
		}
	}
	// At most half of the slots go to caches, so that machines are tried if all caches are down.
	caches := sampleSources(slices.Clone(f.caches), maxManifestSources/2, true)
	out := slices.Concat(caches, sampleSources(machines, maxManifestSources-len(caches), false))
	order := starling.Rendezvous(d.artifact, fetching, len(fetching))
	if i := slices.Index(order, f.node.Name); i >= manifestRoots {
		parent, _ := f.machines.find(order[(i-manifestRoots)/manifestChildren])
		return slices.Insert(out, 0, manifestSource{Node: parent, await: true})
	}
	if len(caches) > 0 { // it waits only if no cache has the manifest yet
		return slices.Insert(out, len(caches), manifestSource{Node: caches[0].Node, cache: true, await: true})
	}
	return out
}

// sampleSources draws up to n nodes at random. It overwrites the list.
func sampleSources(nodes nodeList, n int, cache bool) []manifestSource {
	out := make([]manifestSource, min(n, len(nodes)))
	for i := range out {
		j := i + rand.IntN(len(nodes)-i)
		out[i] = manifestSource{Node: *nodes[j], cache: cache}
		nodes[j] = nodes[i]
	}
	return out
}
