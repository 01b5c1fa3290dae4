package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// Carried is the metadata that a deployment inherits from an earlier release of its artifact. Several commits can
// produce the same artifact, and its record names only the first.
type Carried struct {
	SHA       string              `json:"sha,omitempty"`
	Promotion *starling.Promotion `json:"promotion,omitempty"`
	Commits   *starling.CommitLog `json:"commits,omitempty"`
}

// Into copies the metadata to d. c may be nil.
func (c *Carried) Into(d *starling.Deployment) {
	if c != nil {
		d.SHA, d.Promotion, d.Commits = c.SHA, c.Promotion, c.Commits
	}
}

// Family returns the environments of a family.
func (v View) Family(name string) starling.Family {
	return starling.FamilyOf(records(scan[starling.App](v.reader, tableApps, byFamily, strKey(name))), name)
}
