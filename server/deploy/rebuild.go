package deploy

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// MaxLookBack bounds the earlier deployments of an app that a submission or push is compared with.
const MaxLookBack = 32

// forceBuild keeps a submission from reusing an artifact if a rebuild was requested or a build
// secret has changed. It names the commit as a ref too, because only a worker resolves a ref.
func forceBuild(v raftfsm.View, app *starling.App, sub *raftfsm.Submit) error {
	if sub.Rebuild && sub.Carried != nil {
		return promotionsOnly(app.Environment)
	}
	sub.NoReuse = sub.Rebuild && v.Level() >= raftfsm.LevelReuse
	if sub.SHA == "" || sub.Ref != "" {
		return nil
	}
	if a, ok := v.ArtifactByBuildKey(app.BuildKey(sub.SHA)); ok && (sub.Rebuild || outdated(v, app, sub.SHA, a)) {
		sub.Ref = sub.SHA
	}
	return nil
}

// outdated reports whether an app must build sha again although its build key leads to a.
func outdated(v raftfsm.View, app *starling.App, sha string, a *starling.Artifact) bool {
	return v.Inherited(app, a.Digest) || buildSecretChanged(v, app, sha, a)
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
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app.Name, Limit: MaxLookBack}) {
		at := d.CreatedAt.Add(time.Duration(d.Timings.QueuedMS) * time.Millisecond)
		if d.Attempt > 0 && d.Artifact == a.Digest && at.After(started) && d.Spec.BuildKey(d.SHA) == key {
			started = at
		}
	}
	return slices.ContainsFunc(v.Secrets(app.Name), func(s *starling.Secret) bool {
		return slices.Contains(app.Build.Secrets, s.Name) && !s.SetAt.Before(started)
	})
}

// maxReusable bounds the earlier builds that a job lists.
const maxReusable = 20

// ReusableBuilds lists the app's latest builds that d's worker may use again, newest first.
func ReusableBuilds(v raftfsm.View, d *starling.Deployment) []rpc.EarlierBuild {
	if v.Level() < raftfsm.LevelReuse || d.Rebuild || d.Ref != "" && d.Ref == d.SHA || d.Image != "" || d.Spec.Deploy.Provenance != nil {
		return nil
	}
	var builds []rpc.EarlierBuild
	for _, e := range v.Deployments(starling.DeploymentFilter{App: d.App, Limit: MaxLookBack}) {
		if e.SHA == "" || len(builds) == maxReusable || slices.ContainsFunc(builds, func(b rpc.EarlierBuild) bool { return b.SHA == e.SHA }) {
			continue
		}
		if a, ok := v.ArtifactByBuildKey(d.Spec.BuildKey(e.SHA)); ok && !outdated(v, &d.Spec, e.SHA, a) {
			builds = append(builds, rpc.EarlierBuild{SHA: e.SHA, Artifact: a.Digest})
		}
	}
	return builds
}
