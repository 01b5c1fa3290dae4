package starling

import (
	"math/bits"
	"slices"
)

// Slots is a set of a cell's slots, as a bitmap of MaxCellMachines bits at most.
type Slots []byte

// Set adds a slot. One out of bounds is ignored.
func (s *Slots) Set(slot int) {
	if slot < 0 || slot >= MaxCellMachines {
		return
	}
	for len(*s) <= slot/8 {
		*s = append(*s, 0)
	}
	(*s)[slot/8] |= 1 << (slot % 8)
}

// Clear takes a slot out.
func (s Slots) Clear(slot int) {
	if slot >= 0 && slot/8 < len(s) {
		s[slot/8] &^= 1 << (slot % 8)
	}
}

// Free returns the lowest slot that is not in the set, -1 if there is none.
func (s Slots) Free() int {
	for i, b := range s {
		if b != 0xff {
			return within(i*8 + bits.TrailingZeros8(^b))
		}
	}
	return within(len(s) * 8)
}

func within(slot int) int {
	if slot >= MaxCellMachines {
		return -1
	}
	return slot
}

// Has reports whether a slot is in the set.
func (s Slots) Has(slot int) bool {
	return slot >= 0 && slot/8 < len(s) && s[slot/8]&(1<<(slot%8)) != 0
}

// Disjoint reports whether two sets have no slot in common.
func (s Slots) Disjoint(o Slots) bool {
	for i := range min(len(s), len(o)) {
		if s[i]&o[i] != 0 {
			return false
		}
	}
	return true
}

// Union returns the slots of both.
func (s Slots) Union(o Slots) Slots {
	if len(s) < len(o) {
		s, o = o, s
	}
	out := slices.Clone(s)
	for i := range o {
		out[i] |= o[i]
	}
	return out
}
