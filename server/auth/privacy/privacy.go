// Package privacy decides who may read the records of apps. It does no I/O and reads no clock.
//
// Every record has the permissions of the app that produced it: the current ones while that app exists, and its last
// ones after its deletion. A later app of the same name changes nothing. An artifact may belong to several apps, and
// permission on one of them suffices. One that belongs to none is for those who pushed it.
package privacy

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// Reader makes the decisions for one caller and one view. It caches lookups and is not safe for concurrent use.
type Reader struct {
	view   raftfsm.View
	rules  []starling.Rule
	token  *starling.Token
	all    bool // nothing is hidden from the caller
	live   map[string]rights.App
	former map[string][]starling.Owner
}

// For returns the decisions for the holder of a valid token. A nil token, as on a server without ACLs, may read everything.
func For(v raftfsm.View, t *starling.Token) *Reader {
	r := &Reader{view: v, rules: v.Rules().Rules, token: t, live: map[string]rights.App{}, former: map[string][]starling.Owner{}}
	r.all = t == nil || !slices.ContainsFunc(r.rules, func(r starling.Rule) bool { return r.Private }) ||
		rights.Role(r.rules, t).Allows(starling.ACLDeployer)
	return r
}

// Caller identifies the holder of a token as a starling.Uploader. Names of tokens are not unique, so it uses the ID.
func Caller(t *starling.Token) string {
	switch {
	case t == nil:
		return ""
	case t.Person != nil:
		return t.Actor()
	}
	return t.ID
}

// MayReadAll reports whether no app can be hidden from the caller.
func (r *Reader) MayReadAll() bool { return r.all }

// MayReadApp decides for the app that has a name now or, if there is none, had it last.
func (r *Reader) MayReadApp(name string) bool {
	return r.all || name == "" || r.inspects(r.Named(name))
}

// MayReadReported is MayReadApp for a name that machines report. If this region has no goal for it, its labels are unknown.
func (r *Reader) MayReadReported(name string) bool {
	if _, ok := r.view.Goal(name); ok || r.all {
		return r.MayReadApp(name)
	}
	return r.inspects(recorded(starling.Owner{App: name, Unknown: true}))
}

// MayReadDeployment decides for a deployment, with its plan, logs and provenance.
func (r *Reader) MayReadDeployment(d *starling.Deployment) bool {
	return r.all || r.inspects(r.AppOf(d))
}

// MayReadRecord decides for an event or attestation by its deployment or, if that is unknown, by its app and time.
func (r *Reader) MayReadRecord(app, deployment string, at time.Time) bool {
	if r.all || app == "" {
		return true
	}
	if d, ok := r.view.Deployment(deployment); ok {
		return r.MayReadDeployment(d)
	}
	if deployment != "" {
		if l, ok := r.view.Archived(deployment); ok {
			at = time.UnixMicro(l.Head.At)
		}
	}
	return r.inspects(r.resolve(r.view.OwnerAt(app, at)))
}

// MayReadArtifact reports whether the caller may read and deploy an artifact.
func (r *Reader) MayReadArtifact(d starling.Digest) bool {
	_, ok := r.ArtifactNeed(d)
	return ok
}

// ArtifactNeed is MayReadArtifact, and also returns a permission that the caller lacks. That is nil if the region
// knows nothing of the digest. Such a digest is refused, because the caches may hold a private app's content under it.
func (r *Reader) ArtifactNeed(d starling.Digest) (lacks *rights.Need, ok bool) {
	if r.all {
		return nil, true
	}
	a, recorded := r.view.Artifact(d)
	if recorded && r.uploaded(a) {
		return nil, true
	}
	if recorded { // until it has an owner, it may be meant for any private app
		lacks = &rights.Need{Role: starling.ACLDeployer, For: "on all apps, to use an artifact that someone else has pushed without --app"}
	}
	for _, o := range r.view.OwnersOf(d) {
		app := r.resolve(o)
		if r.inspects(app) {
			return nil, true
		}
		lacks = new(app.To(starling.ActInspect))
		lacks.For = "to use its artifact"
	}
	return lacks, false
}

func (r *Reader) uploaded(a *starling.Artifact) bool {
	return a.Claims != nil && slices.ContainsFunc(a.Claims.Uploaders, func(u starling.Uploader) bool { return u.Caller == Caller(r.token) })
}

// Shown returns a readable artifact's record without its claims, and without the details of a hidden app that stored it first.
func (r *Reader) Shown(a *starling.Artifact) *starling.Artifact {
	shown := *a
	shown.Claims = nil
	if !r.all && a.App != "" && !r.inspects(r.resolve(r.view.CreatorOf(a))) {
		shown.App, shown.SHA, shown.BuildKey, shown.Actor, shown.Built = "", "", "", "", nil
	}
	return &shown
}

// Artifacts returns those that the caller may read, as Shown does.
func (r *Reader) Artifacts(all []*starling.Artifact) (out []*starling.Artifact) {
	for _, a := range all {
		if r.MayReadArtifact(a.Digest) {
			out = append(out, r.Shown(a))
		}
	}
	return out
}

func (r *Reader) inspects(app rights.App) bool {
	return rights.Decide(r.rules, r.token, app.To(starling.ActInspect)).Allowed
}
