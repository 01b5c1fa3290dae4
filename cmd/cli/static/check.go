package static

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"path"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

const (
	maxCheckedBytes = 4 << 20
	maxBaseBytes    = 512 // every resource repeats the base URL, so those of a page with a longer one are not checked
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
	resources := localResources(io.LimitReader(f, maxCheckedBytes))
	return cmp.Or(s.checkResources(resources["script"]), s.checkResources(resources["link"]))
}

func (s *Site) checkResources(resources []resource) error {
	var missing []string
	for _, r := range resources {
		if r.isModule && slices.Contains([]string{".ts", ".tsx", ".jsx"}, path.Ext(r.path)) {
			return fmt.Errorf("the first page loads %.200q, which browsers cannot run: set build.output to the directory of the built site", r.path)
		}
		if _, ok := s.resolve(relative(r.path)); !ok {
			missing = append(missing, r.path)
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

type resource struct {
	path     string
	isModule bool
}

// localResources returns the scripts and style sheets that a page at / loads from its own host, by the name of their element.
func localResources(page io.Reader) map[string][]resource {
	all := map[string][]resource{}
	base, hasBase := &url.URL{Path: "/"}, false
	for tokens := html.NewTokenizer(page); tokens.Next() != html.ErrorToken; {
		tag, attributes := tokens.Token(), map[string]string{}
		for _, a := range tag.Attr {
			attributes[a.Key] = strings.TrimSpace(a.Val)
		}
		target := strings.ReplaceAll(cmp.Or(attributes["src"], attributes["href"]), `\`, "/") // as browsers do
		u, err := base.Parse(target)
		switch {
		case target == "" || err != nil:
		case tag.Data == "base" && !hasBase: // browsers ignore all but the first
			if len(target) > maxBaseBytes {
				return nil
			}
			base, hasBase = u, true
		case u.Scheme != "" || u.Host != "":
		case tag.Data == "script", tag.Data == "link" && slices.Contains([]string{"stylesheet", "modulepreload"}, strings.ToLower(attributes["rel"])):
			all[tag.Data] = append(all[tag.Data], resource{u.Path, attributes["type"] == "module"})
		}
	}
	return all
}
