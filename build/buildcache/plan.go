package buildcache

import (
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// keptIdle is for how many saves in a row a file that a tool would miss without harm stays although no build has used it:
// branches take turns, and what one of them needs is idle while others build.
const keptIdle = 5

// forgiving are the folders, named by the variables that builds are given, of tools for which a missing file is only work
// to be done again, or a download. Elsewhere files belong together: Go, say, takes a module whose folder exists for complete.
var forgiving = [...]string{"go-build/", "npm/_cacache/", "ccache/", "pip/"}

// match takes over from the listing before what has not changed. Both are in order. same decides about files of the same length that
// have been touched. It tells for each entry whether its content lies in packs of old.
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
	if f.Idle <= keptIdle || f.kind() != unix.S_IFREG {
		return true
	}
	for _, dir := range forgiving {
		if strings.HasPrefix(f.Path, dir) {
			return false
		}
	}
	return true
}

// settle decides which packs of old go on being used, and returns the listing as it stands without those entries
// of now whose content must be packed, which fresh has by their places in the listing.
//
// Shared packs that are less than half in use are not kept: what is left of them is packed anew, with what else is
// new. So a cache that changes a little with every build neither drags along what is gone, nor ends in ever more small packs,
// and a build costs half a pack at most beside its own changes.
func settle(old *Listing, now []seen, held []bool, lost map[starling.Digest]bool) (l *Listing, fresh []int) {
	inUse := make([]int64, len(old.Packs))
	for i := range now {
		if held[i] && worthKeeping(&now[i].File) {
			f, bytes := &now[i], now[i].Size
			if bytes > sharedBytes {
				bytes = starling.MaxChunkBytes // nothing else is in there
			}
			for p := f.Pack; p < f.Pack+f.packs(); p++ {
				inUse[p] += bytes
			}
		}
	}
	l = &Listing{}
	place := make([]int, len(old.Packs)) // in l, or -1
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

// kept reports whether all packs of a file have a place.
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
