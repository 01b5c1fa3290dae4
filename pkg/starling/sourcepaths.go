package starling

import "strings"

const maxSourcePaths = 100

// Pathspecs returns Paths as git pathspecs.
func (s *SourceSpec) Pathspecs() []string {
	specs := make([]string, len(s.Paths))
	for i, p := range s.Paths {
		if excluded, ok := strings.CutPrefix(p, "!"); ok {
			specs[i] = ":(exclude,glob)" + excluded
		} else {
			specs[i] = ":(glob)" + p
		}
	}
	return specs
}

func (s *SourceSpec) validatePaths() error {
	if len(s.Paths) > maxSourcePaths {
		return Invalidf("source.paths", "%d paths, more than %d", len(s.Paths), maxSourcePaths)
	}
	for _, p := range s.Paths {
		if CheckPath(strings.TrimSuffix(strings.TrimPrefix(p, "!"), "/")) != nil {
			return Invalidf("source.paths", "%.80q: use a path from the root of the repository, without ./ or a leading /", p)
		}
	}
	return nil
}
