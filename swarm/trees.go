package swarm

import (
	"cmp"
	"slices"
	"strings"
)

// A small download is split into two stripes, and each flows down a binary tree of the members (Sanders, Speck and
// Träff, 2009). The trees are numbered in order, and mirror each other, so a machine has children in only one of them
// and uploads one copy. A subtree is a range of that order, so few edges leave a rack or a zone. The order does not
// depend on the artifact, so successive downloads use the same connections.

// Branch is a machine's position in one tree.
type Branch struct {
	Parent string // empty: the machine is the root, and asks the caches
	Depth  int    // machines above it
}

// Place is a machine's position in both trees.
type Place struct {
	Branches [2]Branch
	// Order is a hash of the members' order, from 1 to MaxOrder. A parent must not keep the requests of a child with
	// another one, because machines that disagree about the members could wait for each other.
	Order int
}

// MaxOrder bounds Place.Order.
const MaxOrder = 1000

// PlaceOf returns the place of self among the members that fetch an artifact. The member named busy, if any, gets no
// children. The place is zero if self is no member, or if there are fewer than three.
func PlaceOf(self string, members []Member, busy string) (place Place) {
	order := slices.SortedFunc(slices.Values(members), func(a, b Member) int {
		return cmp.Or(strings.Compare(a.Zone, b.Zone), strings.Compare(a.Rack, b.Rack), strings.Compare(a.Name, b.Name))
	})
	if i := slices.IndexFunc(order, func(m Member) bool { return m.Name == busy }); i >= 0 {
		order = append(slices.Delete(order, i, i+1), Member{Name: busy})
	}
	at, hash := 1+slices.IndexFunc(order, func(m Member) bool { return m.Name == self }), uint64(0)
	if at == 0 || len(order) < 3 {
		return place
	}
	for _, m := range order {
		hash = mix(hash ^ hashName(m.Name))
	}
	place.Order = 1 + int(hash%MaxOrder)
	// The trees hold an odd number of machines. The last of them is a leaf in both, so it can serve one more in each.
	n := len(order) - 1 + len(order)%2
	for tree := range place.Branches {
		mirrored := func(position int) int {
			if tree == 1 && position < n {
				return n - position
			}
			return position
		}
		b, position := &place.Branches[tree], mirrored(at)
		// Two leaves swap places. With one parent for both stripes, a machine could not tell that it is slow.
		if tree == 1 && n < len(order) && (position == 1 || position == n+1) {
			position = n + 2 - position
		}
		for position = parentOf(position, n); position > 0; position = parentOf(position, n) {
			b.Parent = cmp.Or(b.Parent, order[mirrored(position)-1].Name)
			b.Depth++
		}
	}
	return place
}

// parentOf returns the parent of a position, or 0 for the root. Positions 1 to n form a binary search tree whose leaves
// are odd, and n+1 is the child of n.
func parentOf(position, n int) int {
	if position > n {
		return n
	}
	for level := position & -position; 2*level <= n; level *= 2 {
		if position = position&^level | 2*level; position <= n {
			return position
		}
	}
	return 0
}
