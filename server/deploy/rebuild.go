package deploy

import (
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// MaxLookBack bounds the earlier deployments of an app that a submission or push is compared with.
const MaxLookBack = 32

// forceBuild sends a commit that is built to a worker, if a rebuild was requested or an input has changed (package
// buildinputs). It names the commit as a ref too, because only a worker resolves a ref.
func (s *Service) forceBuild(ctx context.Context, v raftfsm.View, app *starling.App, sub *raftfsm.Submit) (warnings []string, _ error) {
	if sub.Rebuild && sub.Carried != nil {
		return nil, promotionsOnly(app.Environment)
	}
	sub.NoReuse = sub.Rebuild
	if sub.SHA == "" || sub.Ref != "" {
		return nil, nil
	}
	a, ok := reusable(v, app, sub.SHA)
	if a == nil {
		return nil, nil
	}
	changed := sub.Rebuild || !ok
	if !changed {
		changed, warnings = s.tagsChanged(ctx, app, sub.SHA, a.Digest)
	}
	if changed {
		sub.Ref = sub.SHA
	}
	return warnings, nil
}

// reusable returns the artifact that a commit's build key leads to, or nil. ok says that no input known to servers has changed.
func reusable(v raftfsm.View, app *starling.App, sha string) (a *starling.Artifact, ok bool) {
	if a, ok = v.ArtifactByBuildKey(app.BuildKey(sha)); !ok {
		return nil, false
	}
	earlier := buildinputs.Earlier{OfFormerApp: v.Inherited(app, a.Digest)}
	if len(app.Build.Secrets) > 0 {
		earlier.StartedAt = lastBuildStart(v, app, sha, a)
	}
	return a, !earlier.Outdated(app.Build, v.Secrets(app.Name))
}

// lastBuildStart returns when the last known build of sha that produced a began. A missing record can only cause an extra build.
func lastBuildStart(v raftfsm.View, app *starling.App, sha string, a *starling.Artifact) time.Time {
	key := app.BuildKey(sha)
	var started time.Time
	if a.Built != nil && a.BuildKey == key {
		started = a.Built.StartedAt
	}
	// The artifact records only its first build. A later one may have produced the same files.
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app.Name, Limit: MaxLookBack, Kinds: starling.DeploymentsAndBuilds}) {
		at := d.CreatedAt.Add(time.Duration(d.Timings.QueuedMS) * time.Millisecond)
		if d.Attempt > 0 && d.Artifact == a.Digest && at.After(started) && d.Spec.BuildKey(d.SHA) == key {
			started = at
		}
	}
	return started
}

// maxReusable bounds the earlier builds and artifacts that a job lists.
const maxReusable = 20

// recentBuilds returns the commits and artifacts of an app's latest deployments, newest first, with repetitions.
func recentBuilds(v raftfsm.View, app string) (all []rpc.EarlierBuild) {
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app, Limit: MaxLookBack}) {
		all = append(all, rpc.EarlierBuild{SHA: d.SHA, Artifact: d.Artifact})
	}
	for _, r := range v.Releases(app) { // whose deployments may be in the archive
		all = append(all, rpc.EarlierBuild{SHA: r.SHA, Artifact: r.Artifact})
	}
	for _, b := range v.KeptBuilds(app).List() { // second, so that they are within every bound
		all = slices.Insert(all, min(1, len(all)), rpc.EarlierBuild{SHA: b.SHA, Artifact: b.Artifact})
	}
	return all
}

// ReusableBuilds lists the app's latest builds that d's worker may use again, newest first.
func ReusableBuilds(v raftfsm.View, d *starling.Deployment) (builds []rpc.EarlierBuild) {
	if d.Rebuild || d.Image != "" {
		return nil
	}
	for _, e := range recentBuilds(v, d.App) {
		if e.SHA == "" || len(builds) == maxReusable || slices.ContainsFunc(builds, func(b rpc.EarlierBuild) bool { return b.SHA == e.SHA }) {
			continue
		}
		if a, ok := reusable(v, &d.Spec, e.SHA); ok {
			builds = append(builds, rpc.EarlierBuild{SHA: e.SHA, Artifact: a.Digest})
		}
	}
	return builds
}

// EarlierArtifacts lists an app's latest artifacts, newest first.
func EarlierArtifacts(v raftfsm.View, app string) (all []rpc.EarlierArtifact) {
	for _, e := range recentBuilds(v, app) {
		listed := slices.ContainsFunc(all, func(a rpc.EarlierArtifact) bool { return a.Digest == e.Artifact })
		if a, ok := v.Artifact(e.Artifact); ok && !listed && len(all) < maxReusable {
			all = append(all, rpc.EarlierArtifact{Digest: a.Digest, SHA: a.SHA, Bytes: a.Bytes, CreatedAt: a.CreatedAt})
		}
	}
	return all
}
