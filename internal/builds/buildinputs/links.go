package buildinputs

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// maxLinkHops is Linux's limit on the symlinks in one path.
const maxLinkHops = 40

// Links holds the entries of a commit that refer to other files, by path.
type Links struct {
	Symlinks   map[string]string // the target of each
	Submodules map[string]bool
}

// Follow returns the sorted paths that a build can read through the given symlinks: their targets, the symlinks on the way,
// and the same for each symlink inside a target. A path stands for everything below it, and "." for the whole commit.
func (l Links) Follow(symlinks []string) []string {
	all := slices.Sorted(maps.Keys(l.Symlinks))
	found, expanded := map[string]bool{}, map[string]bool{}
	for queue := slices.Clone(symlinks); len(queue) > 0; queue = queue[1:] {
		target, inside := l.resolve(queue[0], found)
		if !inside || expanded[target] {
			continue
		}
		found[target], expanded[target] = true, true
		i, _ := slices.BinarySearch(all, target+"/")
		for ; i < len(all) && strings.HasPrefix(all[i], target+"/"); i++ {
			queue = append(queue, all[i])
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// resolve follows a path as the kernel does, and adds each symlink to passed. A path into a submodule resolves to the submodule.
func (l Links) resolve(name string, passed map[string]bool) (at string, inside bool) {
	at = "."
	for rest, hops := strings.Split(name, "/"), 0; len(rest) > 0 && !l.Submodules[at]; {
		next := path.Join(at, rest[0])
		target, isLink := l.Symlinks[next]
		switch {
		case next == "..", hops > maxLinkHops:
			return "", false
		case !isLink:
			at, rest = next, rest[1:]
		case path.IsAbs(target):
			passed[next] = true
			return "", false
		default:
			passed[next] = true
			rest, hops = append(strings.Split(target, "/"), rest[1:]...), hops+1
		}
	}
	return at, true
}
