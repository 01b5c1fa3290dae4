package appcheck

import (
	"path"
	"slices"
	"strings"
)

func dockerfileOutsidePaths(s *subject) []string {
	if !s.app.BuildsDockerfile() || s.app.Environment.PromotionsOnly() {
		return nil
	}
	paths, file := s.app.Source.PathList(), path.Clean(s.app.Build.Dockerfile)
	ignore := path.Join(s.app.Build.Context, ".dockerignore")
	hasOwnIgnore := slices.Contains(paths, file+".dockerignore") // which replaces that of the context
	return append(when(!selects(paths, file), file), when(!hasOwnIgnore && !selects(paths, ignore), ignore)...)
}

// selects reports whether source.paths includes a file, by the rules of git's glob pathspecs.
func selects(paths []string, file string) bool {
	included, onlyExclusions := false, true
	for _, p := range paths {
		p, excludes := strings.CutPrefix(p, "!")
		matches := strings.HasPrefix(file+"/", strings.TrimSuffix(p, "/")+"/") || matchesGlob(p, file)
		if matches && excludes {
			return false
		}
		included, onlyExclusions = included || matches, onlyExclusions && excludes
	}
	return included || onlyExclusions
}

// matchesGlob is path.Match with ** for any number of directories.
func matchesGlob(pattern, file string) bool {
	names := strings.Split(file, "/")
	reached := make([]bool, len(names)+1) // by the number of names that the pattern so far can match
	reached[0] = true
	for part := range strings.SplitSeq(strings.ReplaceAll(pattern, "[!", "[^"), "/") {
		next := make([]bool, len(reached))
		next[0] = part == "**" && reached[0]
		for i, name := range names {
			if part == "**" {
				next[i+1] = next[i] || reached[i+1]
			} else if ok, err := path.Match(part, name); err == nil {
				next[i+1] = ok && reached[i]
			}
		}
		reached = next
	}
	return reached[len(names)]
}
