package agent

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// nodeList holds read-only nodes, sorted by name.
type nodeList []*starling.Node

// liveNodes selects the live nodes of a region that have a role. The result points into nodes.
func liveNodes(nodes []starling.Node, region string, role starling.Role) nodeList {
	var out nodeList
	for i := range nodes {
		if n := &nodes[i]; n.Alive && n.Region == region && n.Has(role) {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b *starling.Node) int { return strings.Compare(a.Name, b.Name) }) // linear for sorted input
	return out
}

// find returns a copy, so that its holder does not keep an outdated list in memory.
func (l nodeList) find(name string) (starling.Node, bool) {
	i, ok := slices.BinarySearchFunc(l, name, func(n *starling.Node, name string) int { return strings.Compare(n.Name, name) })
	if !ok {
		return starling.Node{}, false
	}
	return *l[i], true
}

func (l nodeList) names() []string {
	out := make([]string, len(l))
	for i, n := range l {
		out[i] = n.Name
	}
	return out
}

// setMembers takes in the region's members, and keeps the slice.
func (f *swarmRunner) setMembers(nodes []starling.Node) {
	f.machines = liveNodes(nodes, f.node.Region, starling.RoleMachine)
	f.caches = liveNodes(nodes, f.node.Region, starling.RoleCache)
	clear(f.targetLists)
	f.step(swarm.Origins{Names: f.caches.names()})
	for artifact, p := range f.parts {
		f.tellMembers(artifact, p)
	}
}

// targets lists the live machines that sel chooses, sorted by name. The result is shared and read-only.
func (f *swarmRunner) targets(sel starling.Selector) []swarm.Member {
	key := sel.String()
	if out, ok := f.targetLists[key]; ok {
		return out
	}
	out := make([]swarm.Member, 0, len(f.machines))
	for _, n := range f.machines {
		if sel.Matches(n) {
			out = append(out, swarm.Member{Name: n.Name, Zone: n.Zone, Rack: n.Rack})
		}
	}
	f.targetLists[key] = out
	return out
}
