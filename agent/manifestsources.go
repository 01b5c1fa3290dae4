package agent

import (
	"math/rand/v2"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxManifestSources = 8 // asked in one round, besides the one that is awaited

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
	machines := slices.DeleteFunc(slices.Clone(f.machines), func(n *starling.Node) bool {
		return n.Name == f.node.Name || f.distrusted[n.Name] || !d.sel.Matches(n)
	})
	parent, hasParent := machines.find(d.place(f.targets(d.sel)).ManifestParent())
	// At most half of the slots go to caches, so that machines are tried if all caches are down.
	caches := sampleSources(slices.Clone(f.caches), maxManifestSources/2, true)
	out := slices.Concat(caches, sampleSources(machines, maxManifestSources-len(caches), false))
	if hasParent {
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
