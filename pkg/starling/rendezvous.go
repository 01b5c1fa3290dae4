package starling

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strings"
)

// Rendezvous returns the n names that are responsible for key, best first, by
// highest random weight (Thaler and Ravishankar, 1998): adding or losing one name
// moves only its own share. It returns all names if there are n or fewer.
func Rendezvous(key Digest, names []string, n int) []string {
	type weighed struct {
		name   string
		weight [sha256.Size]byte
	}
	heavier := func(a, b weighed) int {
		if c := bytes.Compare(b.weight[:], a.weight[:]); c != 0 {
			return c
		}
		return strings.Compare(a.name, b.name)
	}
	const few = 8 // are selected without sorting the rest
	var all []weighed
	buf := make([]byte, 0, len(key)+64)
	for _, name := range names {
		buf = append(append(buf[:0], key[:]...), name...)
		w := weighed{name, sha256.Sum256(buf)}
		if n > few {
			all = append(all, w)
		} else if i, _ := slices.BinarySearchFunc(all, w, heavier); i < n {
			all = slices.Insert(all[:min(len(all), n-1)], i, w)
		}
	}
	slices.SortFunc(all, heavier)
	out := make([]string, 0, min(n, len(all)))
	for _, w := range all[:min(n, len(all))] {
		out = append(out, w.name)
	}
	return out
}
