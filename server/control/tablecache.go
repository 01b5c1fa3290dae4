package control

import (
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// tableCache holds a list that is read from the state far more often than it changes.
type tableCache[T any] struct {
	mu      sync.Mutex
	edition raftfsm.Edition
	items   []T
}

func (c *tableCache[T]) get(edition raftfsm.Edition, read func() []T) []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if edition != c.edition {
		c.edition, c.items = edition, read()
	}
	return c.items
}

// Placed returns v.PlacedAll(). The result is shared and must not be modified.
func (r *LeaderState) Placed(v raftfsm.View) []starling.Digest {
	return r.placedCache.get(v.PlacedEdition(), v.PlacedAll)
}

// goals returns v.Goals(). The result is shared and must not be modified.
func (r *LeaderState) goals(v raftfsm.View) []*starling.Goal {
	return r.goalCache.get(v.GoalsEdition(), v.Goals)
}
