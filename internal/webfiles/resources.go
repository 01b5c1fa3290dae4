package webfiles

import (
	"cmp"
	"io"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

const (
	maxPageBytes = 4 << 20
	maxBaseBytes = 512 // every resource repeats the base URL, so those of a page with a longer one are not listed
)

// Resource is a script or style sheet.
type Resource struct {
	Path     string // of its URL
	Host     string // empty if its URL names none
	IsModule bool
}

// Resources returns the scripts and style sheets that the page with a URL path loads, by the name of their element.
func Resources(at string, page io.Reader) map[string][]Resource {
	all := map[string][]Resource{}
	base, hasBase := &url.URL{Path: at}, false
	for tokens := html.NewTokenizer(io.LimitReader(page, maxPageBytes)); tokens.Next() != html.ErrorToken; {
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
		case u.Scheme != "" && u.Host == "": // such as data:
		case tag.Data == "script", tag.Data == "link" && slices.Contains([]string{"stylesheet", "modulepreload"}, strings.ToLower(attributes["rel"])):
			all[tag.Data] = append(all[tag.Data], Resource{u.Path, u.Host, attributes["type"] == "module"})
		}
	}
	return all
}
