package httpapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/privacy"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// A response about one app may contain records of another: of a deleted app of the same name, or of an app with the
// same artifact. The functions here apply that other app's permissions.

// artifactWait is how long a submission's authorization waits for the record of an artifact from another region.
const artifactWait = 5 * time.Second

// reader returns the caller's read permissions in the current state.
func (a *api) reader(ctx context.Context) *privacy.Reader {
	return privacy.For(a.State.View(), callOf(ctx).token)
}

// toUse returns the permissions that the caller lacks to read or deploy an artifact. It waits for an unknown one,
// which must not arrive between the authorization and its use.
func (a *api) toUse(c *call, digest starling.Digest, wait time.Duration) ([]rights.Need, error) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	for {
		v := a.State.View()
		switch lacks, ok := privacy.For(v, c.token).ArtifactNeed(digest); {
		case ok:
			return nil, nil
		case ctx.Err() == nil: // the caller's push may be on its way from another region
			a.State.WaitIndex(ctx, v.Index())
		case lacks != nil:
			return []rights.Need{*lacks}, nil
		default:
			return nil, starling.Advise(fmt.Errorf("%w: there is no artifact %s: push it first", starling.ErrNotFound, digest),
				"%s; if the app has a quota, that may have deleted it", notFoundHints["artifact"]) // the caller is not authorized yet
		}
	}
}

// sourceWait returns the time that a push needs to arrive, which is none if there is only one region.
func (a *api) sourceWait() time.Duration {
	if len(a.State.View().Regions()) > 1 {
		return artifactWait
	}
	return 0
}

// onLiveApp is onApp, for routes that show nothing of a deleted app. They need no permission on it, so that its name can be used again.
func (a *api) onLiveApp(c *call, act starling.Act) ([]rights.Need, error) {
	app := a.subject(c.app)
	if app.Spec.Home == "" {
		app = rights.App{Spec: &starling.App{Name: app.Spec.Name}}
	}
	return []rights.Need{app.To(act)}, nil
}

// onDeployments requires permission to inspect the apps of deployments. It leaves unknown ones to the handler.
func (a *api) onDeployments(ctx context.Context, ids ...string) error {
	r := a.reader(ctx)
	if r.MayReadAll() {
		return nil
	}
	for _, id := range ids {
		if d, ok := a.State.Deployment(id); ok && !r.MayReadDeployment(d) {
			return a.decide(callOf(ctx).token, r.AppOf(d).To(starling.ActInspect))
		}
	}
	return nil
}

// visibleHistory removes the entries that the caller may not read from those that f has selected.
func (a *api) visibleHistory(ctx context.Context, f starling.DeploymentFilter, all []starling.HistoryEntry) []starling.HistoryEntry {
	r := a.reader(ctx)
	if r.MayReadAll() {
		return all
	}
	readable := map[string]bool{}
	for _, d := range a.State.Deployments(f) { // unpacks each archive segment once
		readable[d.ID] = r.MayReadDeployment(d)
	}
	return slices.DeleteFunc(all, func(e starling.HistoryEntry) bool {
		if ok, known := readable[e.ID]; known {
			return !ok
		}
		return !r.MayReadRecord(f.App, e.ID, e.CreatedAt)
	})
}

// hiddenAttestation returns a predicate for attestations of hidden apps. They contain the repository and build variables.
func hiddenAttestation(r *privacy.Reader) func(*starling.Attestation) bool {
	return func(x *starling.Attestation) bool { return !r.MayReadRecord(x.App, x.Deployment, x.SignedAt) }
}

func (a *api) visibleProvenance(ctx context.Context, p *starling.Provenance) *starling.Provenance {
	r := a.reader(ctx)
	if p.Artifact != nil {
		p.Artifact = r.Shown(p.Artifact)
	}
	if p.Attestation != nil && hiddenAttestation(r)(p.Attestation) {
		p.Attestation, p.BaseImages, p.Engine = nil, nil, ""
	}
	return p
}

func (a *api) visibleRetention(ctx context.Context, r *starling.Retention) *starling.Retention {
	if r != nil {
		r.Artifacts = a.reader(ctx).Artifacts(r.Artifacts)
	}
	return r
}

// toJoinFamily returns the permission that a caller lacks to add an environment to a family of which every app is hidden
// from them. The family's promotions would trust that environment.
func (a *api) toJoinFamily(c *call, app *starling.App) (lacks []rights.Need) {
	if app.Environment == nil {
		return nil
	}
	v := a.State.View()
	r := privacy.For(v, c.token)
	for _, member := range v.Family(app.Environment.Family) {
		if member.Name == app.Name || r.MayReadApp(member.Name) {
			return nil
		}
		lacks = []rights.Need{r.Named(member.Name).To(starling.ActInspect)}
		lacks[0].For = "to add an environment beside it"
	}
	return lacks
}
