package buildcache

import (
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxIdleSaves is the number of consecutive saves for which an unused file in prunableDirs is kept. Builds of different
// branches alternate, so a file that one build does not use may still be needed.
const maxIdleSaves = 5

// prunableDirs lists the tool directories, as set in the build's environment, in which a missing file is simply rebuilt or
// downloaded again. Elsewhere files depend on each other: for example, Go assumes that a module is complete if its
// directory exists.
var prunableDirs = [...]string{"go-build/", "npm/_cacache/", "ccache/", "pip/"}

// match copies the pack locations of unchanged files from old to now, which are both sorted by path. same compares
// files that were touched but kept their size. held reports for each entry whether old's packs have its content.
func match(old *Listing, now []seen, same func(now, old *File) (bool, error)) (held []bool, err error) {
	held = make([]bool, len(now))
	at := 0
	for i := range now {
		f := &now[i]
		for at < len(old.Files) && old.Files[at].Path < f.Path {
			at++
		}
		if at == len(old.Files) {
			break
		}
		was := &old.Files[at]
		if was.Path != f.Path || !f.stored() || !was.stored() || was.Size != f.Size {
			continue
		}
		if held[i] = was.Modified == f.Modified && f.touched < old.TrueAt; !held[i] {
			if held[i], err = same(&f.File, was); err != nil {
				return nil, err
			}
		}
		if held[i] {
			f.Sum, f.Pack, f.At = was.Sum, was.Pack, was.At
			if !f.used {
				f.Idle = min(was.Idle+1, maxIdle)
			}
		}
	}
	return held, nil
}

// worthKeeping reports whether a file is to be saved again.
func worthKeeping(f *File) bool {
	if f.Idle <= maxIdleSaves || f.kind() != unix.S_IFREG {
		return true
	}
	for _, dir := range prunableDirs {
		if strings.HasPrefix(f.Path, dir) {
			return false
		}
	}
	return true
}

// settle chooses the packs of old to keep, and returns the new listing. fresh has the indexes in l.Files of the entries
// whose content must still be packed.
//
// A shared pack that is less than half used is dropped, and its remaining files are repacked with the new ones. A cache
// that changes a little with every build therefore accumulates neither dead data nor small packs, and a build uploads
// at most half a pack beyond its own changes.
func settle(old *Listing, now []seen, held []bool, lost map[starling.Digest]bool) (l *Listing, fresh []int) {
	inUse := make([]int64, len(old.Packs))
	for i := range now {
		if held[i] && worthKeeping(&now[i].File) {
			f, bytes := &now[i], now[i].Size
			if bytes > sharedBytes {
				bytes = starling.MaxChunkBytes // an unshared pack counts as fully used
			}
			for p := f.Pack; p < f.Pack+f.packs(); p++ {
				inUse[p] += bytes
			}
		}
	}
	l = &Listing{}
	place := make([]int, len(old.Packs)) // index in l.Packs, or -1 if dropped
	for p, c := range old.Packs {
		place[p] = -1
		if inUse[p] >= starling.MaxChunkBytes/2 && !lost[c.Digest] {
			place[p] = len(l.Packs)
			l.Packs = append(l.Packs, c)
		}
	}
	for i := range now {
		f := now[i].File
		if !worthKeeping(&f) {
			continue
		}
		if f.stored() {
			if held[i] && kept(place, &f) {
				f.Pack = place[f.Pack]
			} else {
				fresh = append(fresh, len(l.Files))
			}
		}
		l.Files = append(l.Files, f)
	}
	return l, fresh
}

// kept reports whether all packs of a file are kept.
func kept(place []int, f *File) bool {
	for p := f.Pack; p < f.Pack+f.packs(); p++ {
		if place[p] < 0 {
			return false
		}
	}
	return true
}

// Lacks returns how many bytes of l are in files that old does not list with the same path and content.
func (l *Listing) Lacks(old *Listing) (bytes int64) {
	at := 0
	for i := range l.Files {
		f := &l.Files[i]
		for at < len(old.Files) && old.Files[at].Path < f.Path {
			at++
		}
		if at == len(old.Files) || old.Files[at].Path != f.Path || old.Files[at].Size != f.Size || old.Files[at].Sum != f.Sum {
			bytes += f.Size
		}
	}
	return bytes
}
