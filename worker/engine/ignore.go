package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
)

// removeIgnored applies a request's ignore file to its context with Docker's library. buildah reads such files
// differently, and not at all for mounts. An ignored path that a mount names as its source stays, so that a Dockerfile
// that needs it still builds. r.Ignore then lists only those paths.
func removeIgnored(r *Request, files *os.Root) (warnings []string, err error) {
	lines, err := ignorefile.ReadAll(bytes.NewReader(r.Ignore))
	if r.Ignore = nil; err != nil || len(lines) == 0 {
		return nil, err
	}
	patterns, err := patternmatcher.New(lines)
	if err != nil {
		return nil, err
	}
	ignored, _, err := listIgnored(files, ".", patterns, patternmatcher.MatchInfo{})
	var mounted []string
	for _, in := range r.File.Instructions() {
		for _, m := range in.Mounts("bind") {
			if source := path.Join(".", cmp.Or(m["source"], m["src"])); m["from"] == "" && slices.Contains(ignored, source) {
				mounted = append(mounted, source)
				warnings = append(warnings, fmt.Sprintf("line %d: Docker refuses to mount %.200s, because the ignore file lists it", in.Line, source))
			}
		}
	}
	r.Ignore = []byte(strings.NewReplacer(`\`, `\\`, "[", `\[`, "!", "?", "#", "?").Replace(strings.Join(mounted, "\n")))
	for _, name := range ignored {
		overlaps := func(m string) bool { return strings.HasPrefix(name+"/", m+"/") || strings.HasPrefix(m, name+"/") }
		if err == nil && !slices.ContainsFunc(mounted, overlaps) {
			err = files.Remove(name)
		}
	}
	return warnings[:min(len(warnings), maxDifferences)], err
}

// listIgnored returns what is ignored below dir, each directory after its entries, and whether anything is left.
func listIgnored(files *os.Root, dir string, patterns *patternmatcher.PatternMatcher, parent patternmatcher.MatchInfo) (names []string, left bool, err error) {
	f, err := files.Open(dir) // fs.ReadDir refuses names that are not UTF-8
	if err != nil {
		return nil, false, err
	}
	entries, err := f.ReadDir(0)
	err = errors.Join(err, f.Close())
	for _, e := range entries {
		name, below, needed := path.Join(dir, e.Name()), []string(nil), false
		ignored, match, err := patterns.MatchesUsingParentResults(name, parent)
		if err == nil && e.IsDir() {
			below, needed, err = listIgnored(files, name, patterns, match)
		}
		if err != nil {
			return nil, false, err
		}
		if names = append(names, below...); ignored && !needed {
			names = append(names, name)
		} else {
			left = true
		}
	}
	return names, left, err
}
