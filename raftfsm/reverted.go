package raftfsm

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// findDeployment looks up a deployment, which may be archived.
type findDeployment = func(id string) (*starling.Deployment, bool)

// SkipReverted names the release of a rollback that would otherwise restore one that a person or a watch has rolled back.
// The choice is part of the command, so servers of every level apply it alike.
func (v View) SkipReverted(p *Submit, find findDeployment) error {
	if _, retried := v.Submitted(p.App, p.IdempotencyKey); p.RollbackTo != 0 || retried && p.IdempotencyKey != "" {
		return nil
	}
	first, err := v.RollbackTarget(p.App)
	if err != nil {
		return nil // the submission reports it
	}
	rel, err := v.unreverted(first, p.CurrentSecrets, find)
	if err == nil && rel != first {
		p.RollbackTo = rel.Generation.Sequence
	}
	return err
}

// unreverted returns the release that a rollback should restore, given its RollbackTarget.
func (v View) unreverted(target *starling.Release, currentSecrets bool, find findDeployment) (*starling.Release, error) {
	g := v.activatedGoal(target.App)
	if failed := v.failedRollback(g); failed != nil && failed.RollbackOf == target.Deployment && !v.hasFailed(target, find) {
		return target, nil
	}
	return v.unrevertedBefore(target.App, g, currentSecrets, find)
}

// unrevertedBefore is releaseBefore without the releases that were rolled back. When it skips a rollback's release, it continues
// before the release that this restored, as a rollback from there would. With currentSecrets, the values of secrets do not
// count as a difference.
func (v View) unrevertedBefore(app string, g *starling.Goal, currentSecrets bool, find findDeployment) (*starling.Release, error) {
	settings := func(original starling.Generation, s starling.DeploySpec) []byte {
		if s = v.withOriginalHooks(app, original, s); currentSecrets {
			s.SecretVersions = nil
		}
		return runtimeSettings(s)
	}
	start, how := v.placeOfGoal(app, g)
	now, place := settings(start, how), start
	var rejected *starling.Release // the newest that was skipped
	for row := range scanBack[starling.Release](v.reader, tableReleases, byID, strKey(app)) {
		rel := row.rec
		if rel.Generation.Compare(start) >= 0 {
			continue
		}
		undone := rel.Generation.Compare(place) >= 0
		if rel.Artifact != g.Artifact || !bytes.Equal(settings(rel.Restores, rel.Deploy), now) {
			if !undone && !v.hasFailed(rel, find) {
				return rel, nil
			}
			rejected = cmp.Or(rejected, rel)
		}
		if !undone {
			place = v.placeOfRelease(rel)
		}
	}
	err := fmt.Errorf("%w: app %s has no earlier release to go back to", starling.ErrConflict, app)
	if rejected == nil {
		return nil, err
	}
	why := "was rolled back"
	if v.hasFailed(rejected, find) {
		why = "failed while it was watched"
	}
	return nil, starling.Advise(err, "release %[1]d %[3]s; to restore it anyway: starling rollback %[2]s --to %[1]d", rejected.Generation.Number(), app, why)
}

// hasFailed reports whether a release was rejected because it failed, and has not been deployed again since. One that
// no earlier release could replace does not count.
func (v View) hasFailed(rel *starling.Release, find findDeployment) bool {
	releases := v.Releases(rel.App)
	if i := slices.IndexFunc(releases, v.sameAs(rel)); i >= 0 && releases[i].State != "" {
		return releases[i].State == starling.ReleaseRejected && releases[i].RolledBackBy == "" && releases[i].GaveUp == ""
	}
	return rejectedByWatch(rel, find)
}

// rejectedByWatch reports whether a watch of level 9 has rolled a release back, and that rollback was not undone.
func rejectedByWatch(rel *starling.Release, find findDeployment) bool {
	d, ok := find(rel.Deployment)
	if !ok || d.RevertedBy == "" {
		return false
	}
	back, ok := find(d.RevertedBy)
	return ok && back.Phase != starling.PhaseFailed && back.RevertedTo.IsZero()
}

// skipFailedWatches is unreverted for entries below levelRolledBack: it skips only the releases that a watch has rolled back.
func (v View) skipFailedWatches(rel *starling.Release) (_ *starling.Release, err error) {
	g := v.activatedGoal(rel.App)
	runs := g.Deploy
	if current := v.releaseOf(rel.App, g.Deployment); current != nil {
		runs = current.Deploy
	}
	for err == nil && rejectedByWatch(rel, v.Deployment) {
		rel, err = v.releaseBefore(rel.App, &starling.Goal{Generation: rel.Generation, Artifact: g.Artifact, Deploy: runs}, true)
	}
	return rel, err
}
