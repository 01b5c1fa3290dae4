package raftfsm

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// An artifact's claims need no level: no command's outcome depends on them. If a stored state lacks them, OwnersOf
// still derives the owners from deployments and releases.
//
// Regions merge claims by keeping the newest of each app and uploader, so the order of arrival does not matter.

// Bounds of one artifact's claims. The oldest are dropped.
const (
	maxClaimBytes      = 64 << 10 // of all apps
	claimOverheadBytes = 256      // of one app, without its labels and targets
	maxUploaders       = 32
)

func claimsOf(a *starling.Artifact) starling.Claims { return *cmp.Or(a.Claims, &starling.Claims{}) }

// mergeClaims returns the union of two sets of claims, and whether that differs from the first.
func mergeClaims(have, more starling.Claims) (out starling.Claims, changed bool) {
	out.Creator = have.Creator
	apps, room := slices.Concat(have.Apps, more.Apps), maxClaimBytes
	slices.SortStableFunc(apps, func(a, b starling.Owner) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.App, b.App)) })
	for _, o := range apps {
		if i := slices.IndexFunc(out.Apps, o.Same); i >= 0 {
			out.Apps[i].PushedAt = latest(out.Apps[i].PushedAt, o.PushedAt)
		} else if room > 0 {
			out.Apps, room = append(out.Apps, o), room-claimBytes(o)
		}
	}
	uploaders := slices.Concat(have.Uploaders, more.Uploaders)
	slices.SortStableFunc(uploaders, func(a, b starling.Uploader) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Caller, b.Caller)) })
	for _, u := range uploaders {
		known := slices.ContainsFunc(out.Uploaders, func(o starling.Uploader) bool { return o.Caller == u.Caller })
		if !known && len(out.Uploaders) < maxUploaders {
			out.Uploaders = append(out.Uploaders, u)
		}
	}
	return out, !containsAll(have.Apps, out.Apps, sameClaim) ||
		!containsAll(have.Uploaders, out.Uploaders, func(a, b starling.Uploader) bool { return a.Caller == b.Caller })
}

func sameClaim(a, b starling.Owner) bool {
	return a.Same(b) && a.Targets == b.Targets && maps.Equal(a.Labels, b.Labels) && a.PushedAt.Equal(b.PushedAt)
}

func containsAll[T any](have, want []T, equal func(a, b T) bool) bool {
	return !slices.ContainsFunc(want, func(w T) bool {
		return !slices.ContainsFunc(have, func(h T) bool { return equal(h, w) })
	})
}

func claimBytes(o starling.Owner) int {
	n := claimOverheadBytes + len(o.Targets)
	for k, v := range o.Labels {
		n += len(k) + len(v)
	}
	return n
}

// claim adds claims to an artifact, if this region has its record. With announce, a change is sent to other regions,
// even if the record is a copy. That needs levelConvergence.
func (t *tx) claim(d starling.Digest, more starling.Claims, announce bool) {
	old := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(d))
	if old == nil {
		return
	}
	merged, changed := mergeClaims(claimsOf(old.rec), more)
	if !changed {
		return
	}
	a, now := *old.rec, *old
	a.Claims, now.rec = &merged, &a
	if announce && t.meta.Level >= levelConvergence {
		now.mod = t.index
	}
	if put(t, tableArtifacts, old, &now); t.err == nil {
		t.undo[len(t.undo)-1].unaudited = true
	}
}

// newClaims returns the claims that a push or a build makes: for its app or, without one, for the caller in by.
func (t *tx) newClaims(app string, by []starling.Uploader) *starling.Claims {
	if a, ok := (View{reader: t.reader}).App(app); ok {
		owner := starling.OwnerOf(a, t.now)
		owner.PushedAt = t.now
		return &starling.Claims{Creator: new(starling.IdentityOf(a)), Apps: []starling.Owner{owner}}
	}
	if len(by) == 0 || by[0].Caller == "" {
		return nil
	}
	return &starling.Claims{Uploaders: []starling.Uploader{{Caller: clip(by[0].Caller, MaxActorBytes), At: t.now}}}
}

// claimFor records that a deployment's app uses its artifact.
func (t *tx) claimFor(d *starling.Deployment, announce bool) {
	if !d.Artifact.IsZero() && d.Order == "" { // an order repeats an earlier deployment's artifact
		t.claim(d.Artifact, starling.Claims{Apps: []starling.Owner{DeploymentOwner(d)}}, announce)
	}
}

// updateClaims follows a change of a deployment. old is nil for a new one.
func (t *tx) updateClaims(old *row[starling.Deployment], d *starling.Deployment) {
	if old == nil || old.rec.Artifact != d.Artifact {
		t.claimFor(d, d.Home == t.region && !d.Phase.Terminal())
	}
	last := deletedOwner(d)
	if last == nil {
		return
	}
	// The app's final labels must outlast its history. Every region does this for itself.
	for _, a := range records(scan[starling.Artifact](t.reader, tableArtifacts, byID, nil)) {
		apps := claimsOf(a).Apps
		if i := slices.IndexFunc(apps, last.Same); i >= 0 && !apps[i].LabelsAt.After(last.LabelsAt) {
			o := apps[i]
			o.Labels, o.LabelsAt, o.At = last.Labels, last.LabelsAt, latest(last.At, o.At.Add(1))
			t.claim(a.Digest, starling.Claims{Apps: []starling.Owner{o}}, false)
		}
	}
}

// mirrorClaims merges another region's claims. The artifact's origin passes them on, because a third region ignores
// claims that arrive before the record.
func (t *tx) mirrorClaims(_ string, a *starling.Artifact) {
	if old := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(a.Digest)); old != nil {
		t.claim(a.Digest, claimsOf(a), old.rec.Region == t.region)
	}
}

// pushedAt returns when an artifact was last pushed or built for an app, or else when it was first stored.
func pushedAt(app string, a *starling.Artifact) time.Time {
	at := a.CreatedAt
	for _, o := range claimsOf(a).Apps {
		if o.App == app {
			at = latest(at, o.PushedAt)
		}
	}
	return at
}

// awaitedByAnother reports whether another app has claimed an artifact since its last release, and so may be about to deploy it.
func (v View) awaitedByAnother(app string, a *starling.Artifact) bool {
	return slices.ContainsFunc(claimsOf(a).Apps, func(o starling.Owner) bool {
		other, exists := v.App(o.App)
		rel := v.release(o.App)
		return o.App != app && exists && starling.IdentityOf(other).Same(o.Identity) && (rel == nil || !o.At.Before(rel.At))
	})
}
