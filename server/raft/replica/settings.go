package replica

import (
	"cmp"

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
