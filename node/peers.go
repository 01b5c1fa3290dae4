package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pool is a view of members; *membership.Pool is one.
type pool interface {
	Members() []starling.Node
	Changed() <-chan struct{}
}

// peers are the members of the region that a machine knows: those of its cell, those of the
// region's pool if the machine is a member there, and the servers and caches that the feed lists.
// Safe for concurrent use.
type peers struct {
	mu      sync.Mutex
	changed broadcast.Signal
	region  pool            // nil: this machine is not a member of it
	cell    pool            // nil: none yet
	before  []starling.Node // machines of the previous cell, until the new one has other members
	told    []starling.Node // servers and caches, from the feed
}

func newPeers() *peers { return &peers{} }

// edit changes s and wakes those that wait for a change.
func (s *peers) edit(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Notify()
}

// Changed returns a channel that is closed at the next change. Take it before reading Members.
func (s *peers) Changed() <-chan struct{} {
	return s.changed.Next()
}

// follow passes on the changes of a pool until ctx ends.
func (s *peers) follow(ctx context.Context, p pool) {
	for {
		select {
		case <-p.Changed():
			s.edit(func() {})
		case <-ctx.Done():
			return
		}
	}
}

// tell replaces the list of servers and caches.
func (s *peers) tell(nodes []starling.Node) {
	s.mu.Lock()
	same := sameNodes(s.told, nodes)
	s.mu.Unlock()
	if !same {
		s.edit(func() { s.told = nodes })
	}
}

func sameNodes(a, b []starling.Node) bool {
	return slices.EqualFunc(a, b, func(a, b starling.Node) bool {
		return a.Name == b.Name && a.Addr == b.Addr && a.Alive == b.Alive && slices.Equal(a.Roles, b.Roles)
	})
}

// Members returns all members, each once, sorted by name. The caller owns the slice, but not the nodes' tags and roles.
func (s *peers) Members() []starling.Node {
	s.mu.Lock()
	region, cell, before := s.region, s.cell, s.before
	all := slices.Clone(s.told)
	s.mu.Unlock()
	if region != nil {
		all = append(all, region.Members()...)
	}
	var machines []starling.Node // sorted already, and far more than the others
	if cell != nil {
		machines = cell.Members()
	}
	for _, n := range before {
		if _, found := slices.BinarySearchFunc(machines, n.Name, func(m starling.Node, name string) int { return strings.Compare(m.Name, name) }); !found {
			all = append(all, n)
		}
	}
	order := func(a, b starling.Node) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Addr, b.Addr))
	}
	slices.SortStableFunc(all, order)
	out := make([]starling.Node, 0, len(all)+len(machines))
	add := func(nodes []starling.Node) {
		if n := len(out) - 1; n >= 0 && len(nodes) > 0 && order(out[n], nodes[0]) == 0 {
			out[n], nodes = joined(out[n], nodes[0]), nodes[1:]
		}
		out = append(out, nodes...)
	}
	for i := range all {
		lower, _ := slices.BinarySearchFunc(machines, all[i], order)
		add(machines[:lower])
		add(all[i : i+1])
		machines = machines[lower:]
	}
	add(machines)
	return out
}

// joined is what two sources say of one process: the roles of both and, for the rest, the
// second, which is nearer.
func joined(a, b starling.Node) starling.Node {
	b.Roles = slices.Clone(b.Roles)
	for _, r := range a.Roles {
		if !slices.Contains(b.Roles, r) {
			b.Roles = append(b.Roles, r)
		}
	}
	b.Alive = a.Alive || b.Alive
	b.Tags = maps.Clone(b.Tags)
	for k, v := range a.Tags {
		if b.Tags == nil {
			b.Tags = map[string]string{}
		}
		if _, ok := b.Tags[k]; !ok {
			b.Tags[k] = v
		}
	}
	b.HTTP = cmp.Or(b.HTTP, a.HTTP)
	return b
}

// cellPool returns the gossip of the machine's cell, or nil.
func (s *peers) cellPool() *membership.Pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	pool, _ := s.cell.(*membership.Pool)
	return pool
}
