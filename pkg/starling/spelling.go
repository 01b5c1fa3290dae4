package starling

import "strings"

// Closest returns the element of names that name most likely misspells, or "" if none is similar.
func Closest(name string, names []string) string {
	best, beyond := "", 2+len(name)/4
	for _, n := range names {
		if d := distance(strings.ToLower(name), strings.ToLower(n)); d < beyond {
			best, beyond = n, d
		}
	}
	return best
}

// maxComparedBytes is the longest name that Closest compares.
const maxComparedBytes = 64

// distance returns the restricted Damerau-Levenshtein distance: the number of byte insertions, deletions,
// substitutions and adjacent swaps that turn a into b.
func distance(a, b string) int {
	if len(a) > maxComparedBytes || len(b) > maxComparedBytes {
		return maxComparedBytes
	}
	var before []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			next[j+1] = min(next[j]+1, row[j+1]+1, row[j]+cost)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
		before, row = row, next
	}
	return row[len(b)]
}
