package replica

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// SetRegions replaces Config.Regions, and retains the map. An already discovered region stays known even if the map omits it.
func (r *Replica) SetRegions(regions map[string][]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.newRegions.Store(&regions)
	if r.term != nil {
		r.term.State.SetRegions(regions)
	}
}

func (r *Replica) ConfiguredRegions() map[string][]string {
	return *cmp.Or(r.newRegions.Load(), &r.Regions)
}

// SetHistory replaces Config.History.
func (r *Replica) SetHistory(h archive.History) error {
	if err := h.SetDefaults(); err != nil {
		return err
	}
	r.newHistory.Store(&h)
	return nil
}

func (r *Replica) configuredHistory() *archive.History {
	return cmp.Or(r.newHistory.Load(), &r.History)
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
