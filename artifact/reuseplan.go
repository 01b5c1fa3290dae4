package artifact

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// reusePlan says what a new tree takes from an earlier one. Planning does no I/O.
type reusePlan struct {
	source []int  // by new entry: the index of the earlier entry that it reuses, or -1
	chunks bitset // new chunks whose content is already in place in those entries
}

// planReuse keeps the chunks that have the same position in the same files. intact holds the earlier entries that are as
// they were unpacked, and held the earlier chunks that are not known to be damaged.
func planReuse(old, next *Tree, intact, held bitset) reusePlan {
	files := next.manifest.Files
	match := matchEntries(old.manifest.Files, files, intact)
	p := reusePlan{source: slices.Repeat([]int{-1}, len(files)), chunks: newBitset(len(next.manifest.Chunks))}
	var was, now []starling.Extent
	byStart := make(map[starling.Extent]int, len(old.manifest.Chunks))
	for j := range old.manifest.Chunks {
		was = old.layout.Extents(was[:0], j)
		byStart[was[0]] = j
	}
	inOld := func(e starling.Extent) starling.Extent {
		e.File = match[e.File]
		return e
	}
	for i, c := range next.manifest.Chunks {
		now = next.layout.Extents(now[:0], i)
		j, ok := byStart[inOld(now[0])]
		if !ok || !held.get(j) || old.manifest.Chunks[j] != c {
			continue
		}
		if was = old.layout.Extents(was[:0], j); !slices.EqualFunc(was, now, func(a, b starling.Extent) bool { return a == inOld(b) }) {
			continue
		}
		p.chunks.set(i)
		for _, e := range now {
			p.source[e.File] = match[e.File]
		}
	}
	for i, j := range match { // entries without content
		if j >= 0 && files[i].Size == 0 && old.manifest.Files[j].Size == 0 {
			p.source[i] = j
		}
	}
	p.dropMixedDirectories(old.manifest.Files)
	return p
}

// matchEntries returns, for each new entry, the intact old one with its path, kind and link target, or -1.
func matchEntries(old, next []starling.File, intact bitset) []int {
	match, j := make([]int, len(next)), 0
	for i, f := range next {
		for j < len(old) && old[j].Path < f.Path {
			j++
		}
		match[i] = -1
		if j < len(old) && intact.get(j) && old[j].Path == f.Path && old[j].Kind == f.Kind && old[j].Link == f.Link {
			match[i] = j
		}
	}
	return match
}

// dropMixedDirectories reuses a directory only if everything below it is reused, so that nothing has to be deleted from the new tree.
func (p *reusePlan) dropMixedDirectories(old []starling.File) {
	reused := newBitset(len(old))
	for _, j := range p.source {
		if j >= 0 {
			reused.set(j)
		}
	}
	listed, mixed := map[string]bool{}, map[string]bool{".": true}
	for j, f := range old {
		if f.Kind == starling.KindDir {
			listed[f.Path] = true
		}
		if dir := dirOf(f.Path); !reused.get(j) || !listed[dir] { // an unlisted directory has no stamp
			for ; !mixed[dir]; dir = dirOf(dir) {
				mixed[dir] = true
			}
		}
	}
	for i, j := range p.source {
		if j >= 0 && old[j].Kind == starling.KindDir && mixed[old[j].Path] {
			p.source[i] = -1
		}
	}
}
