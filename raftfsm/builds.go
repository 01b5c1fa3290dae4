package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// buildLane names the lane of an app's builds. It is separate, so that builds and deployments neither wait for nor
// cancel each other.
func buildLane(app string) string { return app + "+builds" }

// LaneOf names the queue of a deployment or build. NextForApp accepts it in place of an app.
func LaneOf(d *starling.Deployment) string {
	if d.IsBuild() {
		return buildLane(d.App)
	}
	return d.App
}

// AheadOf returns the job that a queued deployment or build waits for in its app, or nil.
func (v View) AheadOf(d *starling.Deployment) *starling.Deployment {
	for _, part := range []byte{laneUnderWay, laneQueued} {
		if r := v.firstInLane(LaneOf(d), part); r != nil && r.rec.ID != d.ID {
			return r.rec
		}
	}
	return nil
}

// byDistribution indexes the builds that are replicating or staging, by home.
const byDistribution = "distribution"

func distributionKey(r *row[starling.Deployment]) []byte {
	if d := r.rec; d.IsBuild() && !d.Artifact.IsZero() && !d.Phase.Terminal() {
		return newKey().str(d.Home).uint(r.seq)
	}
	return nil
}

// DistributedBuilds returns a home's builds that are replicating or staging, oldest first.
func (v View) DistributedBuilds(home string) []*starling.Deployment {
	return records(scan[starling.Deployment](v.reader, tableDeployments, byDistribution, strKey(home)))
}

// eventType returns the type of a deployment's event, or the corresponding type for a build.
func eventType(kind string, d *starling.Deployment) string {
	if d.IsBuild() {
		return strings.Replace(kind, "deployment.", "build.", 1)
	}
	return kind
}

// submitBuild stores d, which has its source, as a build. If the artifact exists, replication starts at once.
func (t *tx) submitBuild(d *starling.Deployment, app *starling.App, p *Submit) (Result, error) {
	d.BuildOnly, d.SkipUnreachable = &starling.BuildOnly{Stage: p.BuildOnly.Stage}, p.SkipUnreachable
	s := &d.Spec.Deploy.Strategy
	s.Freeze, s.Metrics, s.Traffic = nil, nil, nil
	if err := attest(d, app, p); err != nil {
		return Result{}, err
	}
	inheritDefaults(d, app)
	t.skipLost(d, p.Regions)
	t.scope(d)
	d.LeavingRegions = nil
	t.emitFor(starling.EventDeploymentQueued, d, "")
	var err error
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(d.Artifact)); a != nil {
		d.Bytes.Artifact = a.rec.Bytes
		err = t.replicate(d)
	} else { // secrets that only machines and hooks need may be set later
		_, err = t.secretVersions(&starling.App{Name: d.App, Source: app.Source, Build: app.Build})
	}
	if err != nil {
		return Result{}, err
	}
	t.putDeployment(nil, d)
	t.pruneEnded(t.region)
	return Result{Deployment: d, Created: true}, nil
}

// NextBuildPhase returns the phase that follows when a build has finished replicating or staging.
func NextBuildPhase(d *starling.Deployment) starling.Phase {
	if d.Phase == starling.PhaseReplicating && d.BuildOnly.Stage {
		return starling.PhaseStaging
	}
	return starling.PhaseSucceeded
}

// advanceBuild is advance for a build. d is a copy of r's record.
func (t *tx) advanceBuild(r *row[starling.Deployment], d *starling.Deployment, p *Advance) (Result, error) {
	if d.Artifact.IsZero() || p.To != NextBuildPhase(d) {
		return Result{}, conflictPhase(d, p.To)
	}
	if d.Phase == starling.PhaseReplicating {
		if placedCount(d.Regions) < len(d.Regions) {
			return Result{}, fmt.Errorf("%w: build %s: only %s", starling.ErrConflict, d.ID, placedText(d.Regions))
		}
		if err := t.keepBuild(d); err != nil {
			return Result{}, err
		}
	}
	d.UnreachableRegions = slices.Clone(d.SkippedRegions)
	if err := t.become(d, p.To, ""); err != nil {
		return Result{}, err
	}
	t.putDeployment(r, d)
	return Result{Deployment: d}, nil
}

// cancelBuilds ends the unfinished builds of an app that is being deleted.
func (t *tx) cancelBuilds(deletion *starling.Deployment) error {
	for _, r := range t.unfinished(buildLane(deletion.App)) {
		d := *r.rec
		if err := t.end(&d, starling.PhaseCancelled, "deployment "+deletion.ID+" deletes the app"); err != nil {
			return err
		}
		t.putDeployment(r, &d)
	}
	return nil
}
