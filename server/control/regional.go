package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

// regional decides on what is this region's own, wherever the apps are homed: which
// artifacts its caches hold, and where the regions' servers are.
func (r *LeaderState) regional(v raftfsm.View, now time.Time) []Decision {
	if now.Before(r.Conf.Settled) {
		return nil
	}
	placings := r.placer.Next(v, r.Placed, r.WantList, r.Caches, r.Conf.Replicas)
	return append(decisionsOf(raftfsm.TypeArtifactPlaced, placings), r.regionUpserts(v)...)
}

// takeoverSteps continues the takeovers that this region has begun.
func (r *LeaderState) takeoverSteps(v raftfsm.View) []Decision {
	takeovers, returned := r.Election.NextSteps(v)
	return append(decisionsOf(raftfsm.TypeTakeover, takeovers), decisionsOf(raftfsm.TypeReturned, returned)...)
}

// regionUpserts commits where each region's servers are, so that every server of
// this region finds the others after a restart or an election.
func (r *LeaderState) regionUpserts(v raftfsm.View) []Decision {
	known := map[string]raftfsm.Region{}
	for _, r := range v.Regions() {
		known[r.Name] = r
	}
	var out []Decision
	upsert := func(name string, servers []string, nodes []starling.Node, defaults starling.Defaults) {
		servers = boundServers(servers)
		have, ok := known[name]
		var keyID string
		if name == r.Conf.Region && r.Conf.GossipKeyID != nil {
			keyID = r.Conf.GossipKeyID()
		}
		if ok {
			sameMembers := (len(servers) == 0 || slices.Equal(have.Servers, servers)) && neighbours.SameNodes(have.Nodes, nodes)
			defaultsRecorded := have.Defaults == defaults && (defaults == 0 || !v.LacksDefaults())
			if sameMembers && defaultsRecorded && have.GossipKeyID == keyID {
				return
			}
		}
		out = append(out, Decision{raftfsm.TypeRegionUpsert, raftfsm.RegionUpsert{Region: raftfsm.Region{Name: name, Servers: servers, Nodes: nodes, Defaults: defaults, GossipKeyID: keyID}}})
	}
	own, nodes := r.ownRecord()
	upsert(r.Conf.Region, own, r.certificates.stamp(nodes, known[r.Conf.Region].Nodes), r.inheritedDefaults(known[r.Conf.Region]))
	for _, name := range r.otherRegions(v) {
		servers := r.Dirs.Servers(name)
		if _, ok := known[name]; !ok && len(servers) == 0 {
			servers = slices.Clone(r.configuredRegions()[name])
		}
		upsert(name, servers, nil, 0)
	}
	return out
}

// ownRecord is where this region's servers and caches are by what gossip shows now.
func (r *LeaderState) ownRecord() (servers []string, nodes []starling.Node) {
	d := r.directory()
	for _, n := range d.Servers {
		servers = append(servers, n.Addr)
	}
	return boundServers(servers), toldNodes(d)
}

func boundServers(addrs []string) []string {
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	return addrs[:min(len(addrs), bounds.MaxServersPerRegion)]
}

// toldNodes lists a region's servers and caches for its machines, each once, by name,
// without what they do not need: a change of that would be a commit.
func toldNodes(d rpc.Directory) []starling.Node {
	var out []starling.Node
	for _, n := range slices.Concat(d.Servers, d.Caches) {
		n.Tags, n.HTTP = nil, ""
		out = append(out, n)
	}
	slices.SortStableFunc(out, func(a, b starling.Node) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(out, func(a, b starling.Node) bool { return a.Name == b.Name })
}

func (r *LeaderState) otherRegions(v raftfsm.View) []string {
	return OtherRegions(v, r.Conf.Region, r.configuredRegions())
}

// SetRegions replaces LeaderConfig.Regions, and keeps the map.
func (r *LeaderState) SetRegions(regions map[string][]string) { r.newRegions.Store(&regions) }

func (r *LeaderState) configuredRegions() map[string][]string {
	return *cmp.Or(r.newRegions.Load(), &r.Conf.Regions)
}

// OtherRegions lists the regions known by configuration or by the committed state,
// without self, by name: MaxRegions at most.
func OtherRegions(v raftfsm.View, self string, configured map[string][]string) []string {
	var out []string
	for name := range configured {
		out = append(out, name)
	}
	var removed []string
	for _, r := range v.Regions() {
		if out = append(out, r.Name); r.Removed {
			removed = append(removed, r.Name)
		}
	}
	slices.Sort(out)
	out = slices.DeleteFunc(slices.Compact(out), func(n string) bool { return n == self || slices.Contains(removed, n) })
	return out[:min(len(out), bounds.MaxRegions)]
}
