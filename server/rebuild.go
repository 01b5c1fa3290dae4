package server

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// forceBuild keeps a submission from reusing an artifact if a rebuild was requested or a build
// secret has changed. It names the commit as a ref too, because a ref is always built.
func forceBuild(v raftfsm.View, app *starling.App, sub *raftfsm.Submit) error {
	if sub.Rebuild && sub.Carried != nil {
		return promotionsOnly(app.Environment)
	}
	if sub.SHA == "" || sub.Ref != "" {
		return nil
	}
	if a, ok := v.ArtifactByBuildKey(app.BuildKey(sub.SHA)); ok && (sub.Rebuild || buildSecretChanged(v, app, sub.SHA, a)) {
		sub.Ref = sub.SHA
	}
	return nil
}

// buildSecretChanged reports whether a build secret was set since the last known build of sha that
// produced a. A missing record can only cause an extra build.
func buildSecretChanged(v raftfsm.View, app *starling.App, sha string, a *starling.Artifact) bool {
	if len(app.Build.Secrets) == 0 {
		return false
	}
	key := app.BuildKey(sha)
	var started time.Time
	if a.Built != nil && a.BuildKey == key {
		started = a.Built.StartedAt
	}
	// The artifact records only its first build. A later one may have produced the same files.
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app.Name, Limit: maxLookBack}) {
		at := d.CreatedAt.Add(time.Duration(d.Timings.QueuedMS) * time.Millisecond)
		if d.Attempt > 0 && d.Artifact == a.Digest && at.After(started) && d.Spec.BuildKey(d.SHA) == key {
			started = at
		}
	}
	return slices.ContainsFunc(v.Secrets(app.Name), func(s *starling.Secret) bool {
		return slices.Contains(app.Build.Secrets, s.Name) && !s.SetAt.Before(started)
	})
}
