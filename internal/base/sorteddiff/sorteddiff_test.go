package sorteddiff

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestEditingByTheDifferencesGivesTheNextList(t *testing.T) {
	compare := func(a, b *int) int { return *a/2 - *b/2 }
	lists := rapid.SliceOfDistinct(rapid.IntRange(0, 30), func(n int) int { return n / 2 })
	rapid.Check(t, func(t *rapid.T) {
		old, next := slices.Sorted(slices.Values(lists.Draw(t, "old"))), slices.Sorted(slices.Values(lists.Draw(t, "next")))
		var removed, added []int
		for i, j := range Pairs(old, next, compare) {
			if j < 0 {
				removed = append(removed, old[i])
			} else if i < 0 || old[i] != next[j] {
				added = append(added, next[j])
			}
		}
		slices.Reverse(added)
		got := Edit(old, removed, added, compare)
		if !slices.Equal(got, next) || slices.ContainsFunc(added, func(n int) bool { return slices.Contains(old, n) }) {
			t.Fatalf("got %v by removing %v and adding %v", got, removed, added)
		}
	})
}
