package replica

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// KnownMembers lists the members of gossip and the ForgottenServers, by name.
func (r *Replica) KnownMembers() []starling.Node {
	members := r.Members.Members()
	all := slices.Concat(members, r.ForgottenServers(members))
	slices.SortFunc(all, func(a, b starling.Node) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// ForgottenServers lists the servers of the Raft configuration that are not among members, as dead. Gossip does not
// tell a restarted server of those that failed before, but they still count for the quorum.
func (r *Replica) ForgottenServers(members []starling.Node) (out []starling.Node) {
	peers, err := r.Raft.Peers()
	if err != nil {
		r.Logger.Warn("cannot read the raft configuration", "err", err)
		return nil
	}
	for _, p := range peers {
		if p.Name != r.Name && !slices.ContainsFunc(members, func(n starling.Node) bool { return n.Name == p.Name }) {
			out = append(out, starling.Node{Name: p.Name, Region: r.Region, Roles: []starling.Role{starling.RoleServer}, Addr: p.Addr})
		}
	}
	return out
}

// IsRemovedServer reports whether a member is a dead server outside the Raft configuration. Gossip remembers such servers for a long time.
func (r *Replica) IsRemovedServer(n starling.Node) bool {
	if n.Alive || !n.Has(starling.RoleServer) {
		return false
	}
	peers, err := r.Raft.Peers()
	if err != nil {
		r.Logger.Warn("cannot read the raft configuration", "err", err)
		return false
	}
	return len(peers) > 0 && !slices.ContainsFunc(peers, func(p starling.RaftPeer) bool { return p.Name == n.Name })
}
