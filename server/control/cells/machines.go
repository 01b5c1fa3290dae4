package cells

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// selector chooses machines.
type selector interface{ Matches(*starling.Node) bool }

// Chosen lists the machines that cells' reports show alive and that a selector chooses, by name.
func (b *Board) Chosen(sel selector) (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		for slot, m := range c.machines {
			if m == nil || !c.alive.Has(slot) || m.Standing != starling.StandingActive {
				continue
			}
			if n := c.node(m); sel.Matches(&n) {
				names = append(names, m.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// EachMachine calls f with the machines in cells that take part. It does not hold the lock meanwhile, because every submission
// surveys all machines, and deployments in flight need the lock. f must not keep the node.
func (b *Board) EachMachine(now time.Time, f func(*starling.Node)) {
	type roster struct {
		machines []*starling.Machine // never modified in place
		present  starling.Slots
	}
	rosters := map[*cellState]roster{}
	b.mu.Lock()
	for _, c := range b.cells {
		r := roster{c.machines, slices.Clone(c.alive)}
		for slot := range c.irregular() {
			if now.Before(c.awaitedUntil(slot)) {
				r.present.Set(slot)
			}
		}
		rosters[c] = r
	}
	b.mu.Unlock()
	var n starling.Node
	for c, r := range rosters {
		for slot, m := range r.machines {
			if m != nil && m.Standing == starling.StandingActive {
				n = c.node(m)
				n.Alive = r.present.Has(slot)
				f(&n)
			}
		}
	}
}
