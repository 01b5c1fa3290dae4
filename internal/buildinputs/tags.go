package buildinputs

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Tags is the digest of the tags in a commit's history, or one of the constants. A build's provenance records it.
type Tags string

const (
	// TagsUnknown stands for a build whose provenance is missing, or does not record tags.
	TagsUnknown Tags = ""
	// TagsUnread stands for a build that did not read the repository's tags.
	TagsUnread Tags = "unread"
)

// Tag is a tag in a commit's history.
type Tag struct {
	Name   string
	Object string // the commit, or the annotated tag
	Exact  bool   // it names the commit itself, which `git describe` shows differently
}

// DigestTags identifies a list of tags that is sorted by name.
func DigestTags(tags []Tag) Tags {
	var text []byte
	for _, t := range tags {
		text = fmt.Appendln(text, t.Name, t.Object, t.Exact)
	}
	return Tags(starling.DigestOf(text).String())
}

// TagsOf returns what a statement records. a may be nil.
func TagsOf(a *starling.Attestation) Tags {
	if a == nil {
		return TagsUnknown
	}
	return Tags(a.Tags)
}

// WereRead reports whether the build is known to depend on tags.
func (t Tags) WereRead() bool { return t != TagsUnknown && t != TagsUnread }
