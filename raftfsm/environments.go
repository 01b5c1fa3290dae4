package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelEnvironments is what a program must speak to keep an app's environment, and what a promotion carries.
const LevelEnvironments = 4

// Carried is what comes along with an artifact from a release of it. Several commits may give one artifact, whose record
// names only the first.
type Carried struct {
	SHA       string              `json:"sha,omitempty"`
	Promotion *starling.Promotion `json:"promotion,omitempty"`
	Commits   *starling.CommitLog `json:"commits,omitempty"`
}

// Into gives a deployment what is carried. c may be nil.
func (c *Carried) Into(d *starling.Deployment) {
	if c != nil {
		d.SHA, d.Promotion, d.Commits = c.SHA, c.Promotion, c.Commits
	}
}

// usesEnvironments reports whether programs before LevelEnvironments would forget some of a command.
func usesEnvironments(payload any) bool {
	switch p := payload.(type) {
	case AppApply:
		return p.App.Environment != nil
	case Submit:
		return p.Carried != nil
	case Mirror:
		return slices.ContainsFunc(p.Batch.Apps, func(a *starling.App) bool { return a != nil && a.Environment != nil })
	}
	return false
}

// Family returns the environments of a family.
func (v View) Family(name string) starling.Family { return starling.FamilyOf(v.Apps(), name) }
