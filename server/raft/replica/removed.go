package replica

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
