package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	headerIfMatch     = "If-Match"
	headerIfNoneMatch = "If-None-Match"
)

// Conditional declares the parameters of an operation whose handler evaluates preconditions (RFC 9110, section 13).
// The handler reads them from its call, because a header may have several lines.
type Conditional struct {
	IfMatch     string `header:"If-Match" doc:"Proceed only if the resource has one of these comma-separated, quoted entity tags; * requires that it exists"`
	IfNoneMatch string `header:"If-None-Match" doc:"Proceed only if the resource has none of these entity tags; * requires that it does not exist"`
}

// version is the state of a resource against which preconditions are evaluated.
type version struct {
	what     string // for messages
	exists   bool
	revision uint64 // what the state machine compares; 0 if it does not exist
	tag      string // entity tag without quotes; empty if this kind of resource has none
}

// versionOf returns the version for a revision. A strong ETag must change with every byte, so it includes a hash of
// within, the data that can vary within a revision.
func versionOf(what string, revision uint64, within any) version {
	v := version{what: what, exists: true, revision: revision, tag: strconv.FormatUint(revision, 10)}
	if !reflect.ValueOf(within).IsZero() {
		b, err := json.Marshal(within)
		if err != nil {
			panic(fmt.Sprintf("httpapi: tag %s: %v", what, err)) // it came from the log as JSON: unreachable
		}
		v.tag += fmt.Sprintf("-%.6x", sha256.Sum256(b))
	}
	return v
}

func (v version) etag() string { return `"` + v.tag + `"` }

// tagList is the value of If-Match or If-None-Match.
type tagList struct {
	star         bool
	strong, weak []string
}

// tagRE is the first member of a list: an entity tag, which may hold commas, or a revision without quotes.
var tagRE = regexp.MustCompile(`^(?:(W/)?"([^\x00-\x20"\x7f]*)"|0*(\d+))[ \t]*(?:,|$)`)

// parseTags returns nil for a header that was not sent.
func parseTags(h http.Header, field string) (*tagList, error) {
	lines := h.Values(field)
	if len(lines) == 0 {
		return nil, nil
	}
	rest := strings.Join(lines, ",")
	l := &tagList{star: rest == "*"}
	for !l.star {
		if rest = strings.TrimLeft(rest, ", \t"); rest == "" {
			break
		}
		m := tagRE.FindStringSubmatch(rest)
		switch {
		case m == nil:
			return nil, &Problem{
				Status: http.StatusBadRequest, Kind: "invalid", Field: field, In: "header", Detail: fmt.Sprintf("%.40q is not an entity tag", rest),
				Hint: `send * alone, or a comma-separated list of quoted ETags, such as "7", "8"`,
			}
		case m[1] != "":
			l.weak = append(l.weak, m[2])
		default:
			l.strong = append(l.strong, m[2]+m[3])
		}
		rest = rest[len(m[0]):]
	}
	return l, nil
}

// conditions are the preconditions of a request. Date and range conditions are ignored, as RFC 9110 specifies for
// resources that support neither.
type conditions struct{ match, noneMatch *tagList }

func parseConditions(h http.Header) (c conditions, err error) {
	if c.match, err = parseTags(h, headerIfMatch); err == nil {
		c.noneMatch, err = parseTags(h, headerIfNoneMatch)
	}
	return c, err
}

func (c conditions) given() bool { return c != conditions{} }

// orRevision lets ?if_revision stand for an If-Match that was not sent.
func (c conditions) orRevision(text string) (conditions, error) {
	if c.match != nil || text == "" {
		return c, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return c, starling.Invalidf("if_revision", "%.40q is not a revision number", text)
	}
	c.match = &tagList{strong: []string{strconv.FormatUint(n, 10)}}
	return c, nil
}

// checkMatch evaluates If-Match by the strong comparison. A revision matches too, and 0 is that of an app that does not exist.
func (c conditions) checkMatch(v version) error {
	l, revision := c.match, strconv.FormatUint(v.revision, 10)
	switch {
	case l == nil, l.star && v.exists, v.tag != "" && (slices.Contains(l.strong, v.tag) || slices.Contains(l.strong, revision)):
		return nil
	case v.tag == "":
		return unmet(headerIfMatch, "omit the header: only /v1/apps/APP and /v1/acl/rules have entity tags", "%s has no entity tag", v.what)
	case !v.exists:
		return unmet(headerIfMatch, "send If-None-Match: *, or no condition, to create it", "there is no %s, so there is no revision to match", v.what)
	case slices.Contains(l.weak, v.tag):
		return unmet(headerIfMatch, "send it without W/, which a proxy may have added", "a weak tag never matches")
	case slices.Equal(l.strong, []string{"0"}):
		return unmet(headerIfMatch, hintReadAgain, "%s already exists at revision %s", v.what, revision)
	}
	return unmet(headerIfMatch, hintReadAgain, "%s is at revision %s, not %.80s: someone else has changed it", v.what, v.tag, strings.Join(slices.Concat(l.strong, l.weak), " or "))
}

const hintReadAgain = "fetch it again, reapply your change, and send the new ETag or revision in If-Match"

// known reports whether If-None-Match names v, by the weak comparison.
func (c conditions) known(v version) bool {
	l := c.noneMatch
	return l != nil && v.exists && (l.star || v.tag != "" && (slices.Contains(l.strong, v.tag) || slices.Contains(l.weak, v.tag)))
}

func unmet(field, hint, format string, args ...any) error {
	return &Problem{Status: http.StatusPreconditionFailed, Kind: "conflict", Field: field, In: "header", Detail: fmt.Sprintf(format, args...), Hint: hint}
}

// toRead returns the status of a GET or HEAD that has found v.
func (c conditions) toRead(v version) (int, error) {
	if err := c.checkMatch(v); err != nil {
		return 0, err
	}
	if c.known(v) {
		return http.StatusNotModified, nil
	}
	return http.StatusOK, nil
}

// toChange returns an error if the preconditions forbid changing v.
func (c conditions) toChange(v version) error {
	if err := c.checkMatch(v); err != nil || !c.known(v) {
		return err
	}
	return unmet(headerIfNoneMatch, "omit the condition to change it anyway", "%s already exists", v.what)
}

// pin evaluates a write's preconditions and returns the revision for which they hold, or nil if there are none. The
// state machine applies the write only to that revision, which makes the check and the write atomic.
func (a *api) pin(ctx context.Context, c conditions, read func() version) (*uint64, error) {
	if !c.given() {
		return nil, nil
	}
	v := read()
	if c.toChange(v) != nil { // a new or deposed leader may have stale state
		if err := a.State.Confirm(ctx); err != nil {
			return nil, err
		}
		v = read()
	}
	return &v.revision, c.toChange(v)
}

// conditioned reads a request's preconditions, and evaluates them unless h takes Conditional. Such a resource has no
// entity tag, and exists if it can be read or deleted.
func conditioned[I, O any](a *api, r route, h func(context.Context, *I) (*O, error)) func(context.Context, *I) (*O, error) {
	_, own := r.params[headerIfMatch]
	streams := reflect.TypeFor[O]() == reflect.TypeFor[huma.StreamResponse]()
	return func(ctx context.Context, in *I) (out *O, err error) {
		c := callOf(ctx)
		switch c.conditions, err = parseConditions(c.header); {
		case err != nil:
			return nil, err
		case !c.conditions.given():
			return h(ctx, in)
		case own:
			return h(context.WithValue(ctx, callKey{}, c), in)
		}
		v := version{what: r.path, exists: r.method == http.MethodDelete || a.huma.OpenAPI().Paths[r.path].Get != nil}
		if r.method != http.MethodGet {
			if err := c.conditions.toChange(v); err != nil {
				return nil, err
			}
			return h(ctx, in)
		}
		status, failed := c.conditions.toRead(v)
		if status == http.StatusOK || !streams { // a 404 takes precedence, but an opened stream would have to be sent
			if out, err = h(ctx, in); err != nil {
				return nil, err
			}
		}
		if status == http.StatusNotModified {
			return nil, &Problem{Status: status} // huma sends no body with it
		}
		return out, failed
	}
}
