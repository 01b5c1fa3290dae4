package static

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/webfiles"
)

// Check fails if a browser could not use the first page: it is missing, it loads uncompiled source, or all of its local
// scripts or all of its style sheets are missing. Working sites often lack a few of those, so that is only logged.
func (s *Site) Check() error {
	f, _, err := s.open(indexPage)
	if err != nil && s.conf.Fallback != "" {
		f, _, err = s.open(s.conf.Fallback)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: set build.output to the directory of the built site", indexPage, err)
	}
	defer f.Close()
	resources := webfiles.Resources("/", f)
	return cmp.Or(s.checkResources(resources["script"]), s.checkResources(resources["link"]))
}

func (s *Site) checkResources(resources []webfiles.Resource) error {
	resources = slices.DeleteFunc(resources, func(r webfiles.Resource) bool { return r.Host != "" })
	var missing []string
	for _, r := range resources {
		if r.IsModule && slices.Contains([]string{".ts", ".tsx", ".jsx"}, path.Ext(r.Path)) {
			return fmt.Errorf("the first page loads %.200q, which browsers cannot run: set build.output to the directory of the built site", r.Path)
		}
		if _, ok := s.resolve(relative(r.Path)); !ok {
			missing = append(missing, r.Path)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if len(missing) < len(resources) {
		s.conf.Log.Warn("the first page loads files that are missing", "count", len(missing), "first", missing[0])
		return nil
	}
	advice := "make build.command produce them in build.output"
	prefix, rest, _ := strings.Cut(relative(missing[0]), "/")
	if _, ok := s.resolve(rest); ok {
		advice = fmt.Sprintf("build the site for / instead of /%.100s/", prefix)
	}
	return fmt.Errorf("the first page's scripts or styles are missing, such as %.200q: %s, or remove --check", missing[0], advice)
}
