package starling

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Bounds of the headers of an HTTP health check.
const (
	MaxHealthHeaders     = 16
	MaxHealthHeaderBytes = 4096 // name and value
)

var headerNameRE = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

func (h *Health) validateHeaders() error {
	const field = "deploy.health.headers"
	if len(h.Headers) > 0 && h.HTTP == "" {
		return Invalidf(field, "needs an http check")
	}
	if len(h.Headers) > MaxHealthHeaders {
		return Invalidf(field, "%d headers exceed the limit of %d", len(h.Headers), MaxHealthHeaders)
	}
	for _, name := range slices.Sorted(maps.Keys(h.Headers)) {
		switch value := h.Headers[name]; {
		case !headerNameRE.MatchString(name):
			return Invalidf(field, "%.40q is not a header name", name)
		case len(name)+len(value) > MaxHealthHeaderBytes || strings.ContainsFunc(value, unicode.IsControl):
			return Invalidf(field, "%.40s must be one line of at most %d bytes", name, MaxHealthHeaderBytes)
		}
	}
	return nil
}
