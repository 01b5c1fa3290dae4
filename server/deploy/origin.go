package deploy

import (
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/privacy"
)

// RecordedCommit returns the commit recorded by a deployment's build or by its artifact's build, or nil.
func RecordedCommit(v raftfsm.View, d *starling.Deployment) *starling.Commit {
	if c := d.Commits.Find(d.SHA); c != nil {
		return c
	}
	if a, ok := v.Artifact(d.Artifact); ok && a.Built != nil {
		if built, ok := v.Deployment(a.Built.Deployment); ok && privacy.MayDescribe(v, built, d) {
			return built.Commits.Find(d.SHA)
		}
	}
	return nil
}
