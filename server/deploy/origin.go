package deploy

import (
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/privacy"
	"github.com/starlingdeploy/starling/server/auth/rights"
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

// pusherOf returns who pushed a commit or artifact to an app or its family, or the zero value. An approval searches for
// all pushers again. A deployment records one so that the guard outlasts the history and needs no copy from another region.
func (s *Service) pusherOf(v raftfsm.View, app *starling.App, sha string, artifact starling.Digest) starling.Origin {
	d := &starling.Deployment{App: app.Name, Spec: *app, SHA: sha}
	apps := v.RelatedApps(d) // without the artifact's other owners, which may be private
	d.Artifact = artifact
	if all := rights.Pushers(d, apps, s.replica.Deployments); len(all) > 0 {
		return all[0]
	}
	return starling.Origin{}
}

// inheritPusher records the pusher of a commit or artifact that is deployed again.
func (s *Service) inheritPusher(v raftfsm.View, app *starling.App, sub *raftfsm.Submit) {
	if sub.From.Pusher+sub.From.PusherEmail != "" || app.Environment == nil && !rights.ExcludesPusher(app) {
		return
	}
	sha := sub.SHA
	if sub.Carried != nil {
		sha = sub.Carried.SHA
	}
	by := s.pusherOf(v, app, sha, sub.Artifact)
	sub.From.Pusher, sub.From.PusherEmail = by.Pusher, by.PusherEmail
}
