package buildinputs

import (
	"cmp"
	"fmt"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Unread is Tags.All for a build that did not read the repository's tags.
const Unread = "unread"

// Tags has digests of the tags in a commit's history. A build's provenance records them. The zero value means unknown.
type Tags struct {
	All      string
	Versions string // of the tags that IsVersion accepts; 0.5.0 does not report it
}

// Tag is a tag in a commit's history.
type Tag struct {
	Name   string // with "refs/tags/"
	Object string // the commit, or the annotated tag
	Exact  bool   // it names the commit itself, which `git describe` shows differently
}

var versionRE = lazyregexp.New(`(?i)\d\.\d|[/_@-]v\d|/release[/_-]?\d`)

// IsVersion reports whether the tag looks like v2, 1.4.0, shop/v1.4 or release-42, rather than a marker such as deployed-7.
func (t Tag) IsVersion() bool { return versionRE().MatchString(t.Name) }

// DigestTags identifies a list of tags that is sorted by name.
func DigestTags(tags []Tag) Tags {
	var all, versions []byte
	for _, t := range tags {
		all = fmt.Appendln(all, t.Name, t.Object, t.Exact)
		if t.IsVersion() {
			versions = fmt.Appendln(versions, t.Name, t.Object, t.Exact)
		}
	}
	return Tags{starling.DigestOf(all).String(), starling.DigestOf(versions).String()}
}

// TagsOf returns what a statement records. a may be nil.
func TagsOf(a *starling.Attestation) Tags {
	if a == nil {
		return Tags{}
	}
	return Tags{a.Tags, a.VersionTags}
}

// WereRead reports whether the build is known to depend on tags.
func (t Tags) WereRead() bool { return t.All != "" && t.All != Unread }

// Outdated reports whether a build that read t must be repeated with the tags now. Unless anyTag is set, only versions count.
func (t Tags) Outdated(now Tags, anyTag bool) bool {
	return t.All != now.All && (anyTag || cmp.Or(t.Versions, t.All) != cmp.Or(now.Versions, now.All))
}
