// Package sorteddiff compares and edits sorted lists in one pass. Lists of all of a region's artifacts change in a few
// items at a time, and building a map for each change would cost far more.
package sorteddiff

import (
	"iter"
	"sort"
)

// Pairs yields the positions of the items of two sorted lists, in order: together if they compare as equal, and
// otherwise with -1 for the other list. If a list is not sorted, some equal items are yielded separately.
func Pairs[T any](old, next []T, compare func(a, b *T) int) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for i, j := 0, 0; i < len(old) || j < len(next); {
			order := -1
			if i == len(old) {
				order = 1
			} else if j < len(next) {
				order = compare(&old[i], &next[j])
			}
			a, b := -1, -1
			if order <= 0 {
				a, i = i, i+1
			}
			if order >= 0 {
				b, j = j, j+1
			}
			if !yield(a, b) {
				return
			}
		}
	}
}

// Edit returns a copy of a sorted list without the removed items, and with the added ones, which replace equal items.
// It sorts removed and added.
func Edit[T any](list, removed, added []T, compare func(a, b *T) int) []T {
	for _, items := range [][]T{removed, added} {
		sort.Slice(items, func(i, j int) bool { return compare(&items[i], &items[j]) < 0 })
	}
	out := make([]T, 0, len(list)+len(added))
	copyUpTo := func(item *T) {
		at, found := sort.Find(len(list), func(i int) int { return compare(item, &list[i]) })
		if out, list = append(out, list[:at]...), list[at:]; found {
			list = list[1:]
		}
	}
	for r, a := range Pairs(removed, added, compare) {
		if a < 0 {
			copyUpTo(&removed[r])
			continue
		}
		copyUpTo(&added[a])
		out = append(out, added[a])
	}
	return append(out, list...)
}
