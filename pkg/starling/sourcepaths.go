package starling

import "strings"

const maxSourcePaths = 100

// PathList returns Paths, or nil if it is not set.
func (s *SourceSpec) PathList() []string {
	if s.Paths == nil {
		return nil
	}
	return *s.Paths
}

// Pathspecs returns Paths as git pathspecs.
func (s *SourceSpec) Pathspecs() []string {
	specs := make([]string, len(s.PathList()))
	for i, p := range s.PathList() {
		if excluded, ok := strings.CutPrefix(p, "!"); ok {
			specs[i] = ":(exclude,glob)" + excluded
		} else {
			specs[i] = ":(glob)" + p
		}
	}
	return specs
}

func (s *SourceSpec) validatePaths() error {
	if len(s.PathList()) > maxSourcePaths {
		return Invalidf("source.paths", "%d paths exceed the limit of %d", len(s.PathList()), maxSourcePaths)
	}
	for _, p := range s.PathList() {
		if CheckPath(strings.TrimSuffix(strings.TrimPrefix(p, "!"), "/")) != nil {
			return Invalidf("source.paths", "%.80q: use a path from the root of the repository, without ./ or a leading /", p)
		}
	}
	return nil
}
