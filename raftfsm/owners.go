package raftfsm

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Indexes of deployments for finding owners.
const (
	byUse      = "use"      // by artifact, finished ones too
	byDeletion = "deletion" // deployments that have deleted their app, by app
)

func useKey(r *row[starling.Deployment]) []byte {
	if r.rec.Artifact.IsZero() {
		return nil
	}
	return digKey(r.rec.Artifact)
}

func deletionKey(r *row[starling.Deployment]) []byte {
	if deletedOwner(r.rec) == nil {
		return nil
	}
	return strKey(r.rec.App)
}

// DeploymentOwner returns a deployment's app as it was at submission.
func DeploymentOwner(d *starling.Deployment) starling.Owner {
	o := starling.OwnerOf(&d.Spec, d.CreatedAt)
	o.App = d.App
	return o
}

// deletedOwner returns the app that d has deleted, or nil.
func deletedOwner(d *starling.Deployment) *starling.Owner {
	if d.Order != starling.OrderDelete || d.Phase != starling.PhaseSucceeded {
		return nil
	}
	o := DeploymentOwner(d)
	o.At = d.EndedAt
	return &o
}

// FormerApps returns the deleted apps of a name that the history records, as they were when deleted, oldest first.
func (v View) FormerApps(name string) (all []starling.Owner) {
	for r := range scan[starling.Deployment](v.reader, tableDeployments, byDeletion, strKey(name)) {
		all = append(all, *deletedOwner(r.rec))
	}
	for s := range scan[Segment](v.reader, tableHistory, byID, nil) {
		for i := range s.rec.Heads {
			if o := s.rec.Heads[i].Deleted; o != nil && o.App == name {
				all = append(all, *o)
			}
		}
	}
	for i := range all { // a deletion targets no machine, but regional permissions depend on where the app ran
		for r := range scanBack[starling.Deployment](v.reader, tableDeployments, byApp, strKey(name)) {
			if o := DeploymentOwner(r.rec); o.Same(all[i]) && o.Targets != starling.StoppedTargets {
				all[i].Targets = o.Targets
				break
			}
		}
	}
	slices.SortStableFunc(all, func(a, b starling.Owner) int { return a.At.Compare(b.At) })
	return all
}

// DeletedAt returns when an app with the name was last deleted, or zero if that is not recorded.
func (v View) DeletedAt(name string) (at time.Time) {
	if a := get[starling.App](v.reader, tableApps, byID, strKey(name)); a != nil {
		at = a.rec.DeletedAt
	}
	return at
}

// OwnerAt returns the app that had a name at the given time. It is for records that do not identify their app.
// The owner is unknown if a rival with other labels, since deleted, may have had the name too.
func (v View) OwnerAt(name string, at time.Time) starling.Owner {
	o := v.holderAt(name, at)
	rivals := v.meta.Replaced
	if a, ok := v.App(name); !ok || a.CurrentEpoch() > 1 { // in its first epoch, an app has replaced no rival
		rivals = append(v.FormerApps(name), rivals...)
	}
	for _, rival := range rivals {
		if rival.App == name && existedAt(rival, at) && !rival.Same(o) && !maps.Equal(rival.Labels, o.Labels) {
			return starling.Owner{App: name, Unknown: true}
		}
	}
	return o
}

// maxReplaced bounds meta.Replaced.
const maxReplaced = 50

// rememberReplaced keeps the labels of an app that another region's replaces without a deletion, for its events.
func (t *tx) rememberReplaced(old, by *starling.App) {
	if !old.Deleted && !starling.IdentityOf(old).Same(starling.IdentityOf(by)) && len(old.Labels) > 0 {
		all := append(slices.Clip(t.meta.Replaced), starling.OwnerOf(old, t.now))
		t.meta.Replaced = all[max(0, len(all)-maxReplaced):]
	}
}

func existedAt(former starling.Owner, at time.Time) bool {
	return at.After(former.Identity.DeletedAt) && !at.After(former.At)
}

// holderAt is OwnerAt without regard to rivals.
func (v View) holderAt(name string, at time.Time) starling.Owner {
	if a, ok := v.App(name); ok && at.After(a.DeletedAt) {
		return starling.OwnerOf(a, at)
	}
	former := v.FormerApps(name)
	for _, o := range former {
		if existedAt(o, at) {
			return former[slices.IndexFunc(former, o.Same)] // two homes may both have deleted it
		}
	}
	return starling.Owner{App: name, Unknown: true}
}

// CreatorOf returns the app for which an artifact was first stored. a.App must not be empty.
func (v View) CreatorOf(a *starling.Artifact) starling.Owner {
	if c := claimsOf(a); c.Creator != nil {
		if i := slices.IndexFunc(c.Apps, starling.Owner{App: a.App, Identity: *c.Creator}.Same); i >= 0 {
			return c.Apps[i]
		}
	}
	var first *starling.Deployment // unlike the time, it distinguishes rivals
	for r := range scan[starling.Deployment](v.reader, tableDeployments, byUse, digKey(a.Digest)) {
		if d := r.rec; d.App == a.App && a.CreatedAt.After(d.Spec.DeletedAt) && (first == nil || d.CreatedAt.Before(first.CreatedAt)) {
			first = d
		}
	}
	if first != nil && !first.CreatedAt.Before(v.holderAt(a.App, a.CreatedAt).Identity.DeletedAt) {
		return DeploymentOwner(first)
	}
	return v.OwnerAt(a.App, a.CreatedAt)
}

// OwnersOf returns the apps for which an artifact was pushed, built or deployed, including deleted ones.
func (v View) OwnersOf(d starling.Digest) (all []starling.Owner) {
	add := func(o starling.Owner) {
		if !slices.ContainsFunc(all, o.Same) {
			all = append(all, o)
		}
	}
	a, recorded := v.Artifact(d)
	if recorded {
		all = slices.Clone(claimsOf(a).Apps)
	}
	for r := range scan[starling.Deployment](v.reader, tableDeployments, byUse, digKey(d)) {
		add(DeploymentOwner(r.rec))
	}
	for r := range scan[starling.Release](v.reader, tableReleases, byArtifact, digKey(d)) {
		if !slices.ContainsFunc(all, func(o starling.Owner) bool { return o.App == r.rec.App }) {
			add(v.holderAt(r.rec.App, r.rec.At))
		}
	}
	if recorded && a.App != "" {
		add(v.CreatorOf(a))
	}
	return all
}

// Inherited reports whether an artifact that an app's build key leads to was built for an earlier app of that name.
func (v View) Inherited(app *starling.App, d starling.Digest) bool {
	inherited := !app.DeletedAt.IsZero()
	for _, o := range v.OwnersOf(d) {
		if o.App != app.Name {
			continue
		}
		if !o.Unknown && o.Identity.Same(starling.IdentityOf(app)) {
			return false
		}
		inherited = true
	}
	return inherited
}

// WithoutFormer removes the deployments of deleted apps from ds, in place.
func (v View) WithoutFormer(ds []*starling.Deployment) []*starling.Deployment {
	return slices.DeleteFunc(ds, func(d *starling.Deployment) bool {
		a, ok := v.App(d.App)
		return !ok || !starling.IdentityOf(a).Same(starling.IdentityOf(&d.Spec))
	})
}

// RelatedApps returns the apps through which d's code may have arrived: its own, the other environments of its
// family, and the owners of its artifact.
func (v View) RelatedApps(d *starling.Deployment) []string {
	names := []string{d.App}
	if e := d.Spec.Environment; e != nil {
		for _, a := range v.Family(e.Family) {
			names = append(names, a.Name)
		}
	}
	for _, o := range v.OwnersOf(d.Artifact) {
		names = append(names, o.App)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
