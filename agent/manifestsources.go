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
	var caches, machines []manifestSource
	for _, n := range f.caches {
		caches = append(caches, manifestSource{Node: n, cache: true})
	}
	fetching := []string{f.node.Name}
	for _, n := range f.machines {
		if n.Name != f.node.Name && !f.distrusted[n.Name] && d.sel.Matches(&n) {
			machines = append(machines, manifestSource{Node: n})
			if !idle[n.Name] {
				fetching = append(fetching, n.Name)
			}
		}
	}
	for _, nodes := range [][]manifestSource{caches, machines} {
		rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	}
	// At most half of the slots go to caches, so that machines are tried if all caches are down.
	out := append(caches[:min(len(caches), maxManifestSources/2)], machines...)
	out = out[:min(len(out), maxManifestSources)]
	order := starling.Rendezvous(d.artifact, fetching, len(fetching))
	if i := slices.Index(order, f.node.Name); i >= manifestRoots {
		return slices.Insert(out, 0, manifestSource{Node: f.machines[order[(i-manifestRoots)/manifestChildren]], await: true})
	}
	if len(caches) > 0 { // it waits only if no cache has the manifest yet
		return slices.Insert(out, min(len(caches), maxManifestSources/2), manifestSource{Node: caches[0].Node, cache: true, await: true})
	}
	return out
}
