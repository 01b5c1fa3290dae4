package raftfsm

import (
	"bytes"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// JudgedReleases is Releases with the present state of each. Records with the same files and settings have the newest one's.
func (v View) JudgedReleases(app string, now time.Time) []*starling.Release {
	stored := v.Releases(app)
	out := make([]*starling.Release, len(stored))
	for i, rel := range stored {
		out[i] = new(*rel)
		switch newest := slices.IndexFunc(stored[:i], v.sameAs(rel)); {
		case rel.Deploy.Targets == starling.StoppedTargets:
			out[i].Trial = starling.Trial{}
		case newest >= 0:
			out[i].Trial = out[newest].Trial
		default:
			out[i].Trial = v.trialOf(rel, now)
		}
	}
	return out
}

// RolledBack reports whether a deployment's release is rejected, and a release that is not has succeeded since.
func (v View) RolledBack(app, deployment string, now time.Time) bool {
	i := slices.IndexFunc(v.Releases(app), func(r *starling.Release) bool { return r.Deployment == deployment })
	if i <= 0 { // most machines run the newest release, which needs no comparison
		return false
	}
	judged := v.JudgedReleases(app, now)
	return judged[i].State == starling.ReleaseRejected && judged[0].State != starling.ReleaseRejected
}

// TrialOf returns the trial of the release that a deployment has brought or tried. It is zero if that is not known.
// judged is the result of JudgedReleases.
func TrialOf(d *starling.Deployment, judged []*starling.Release) starling.Trial {
	if i := slices.IndexFunc(judged, func(r *starling.Release) bool { return r.Deployment == d.ID }); i >= 0 {
		return judged[i].Trial
	}
	if failedOnMachines(d) {
		return starling.Trial{State: starling.ReleaseRejected, Cause: d.Cause}
	}
	return starling.Trial{}
}

// failedOnMachines reports whether the machines or their visitors have shown during a rollout that its release does not work.
func failedOnMachines(d *starling.Deployment) bool {
	return d.Order == "" && d.RollbackOf == "" && showsFailure(d.Cause) && activated(d)
}

func showsFailure(c starling.Cause) bool {
	return slices.Contains([]starling.Cause{starling.CauseMachines, starling.CauseCrashed, starling.CauseMetric}, c)
}

// trialOf returns the trial of one record at a time.
func (r reader) trialOf(rel *starling.Release, now time.Time) starling.Trial {
	trial := rel.Trial
	if trial.State == "" {
		trial = r.trialAtLevel9(rel, now)
	}
	if trial.State == starling.ReleaseOnTrial && !trial.WatchEnd.IsZero() && !now.Before(trial.WatchEnd) {
		trial.State = starling.ReleaseProven
	}
	if trial.State == starling.ReleaseProven {
		trial.LastProven = rel.Generation
	}
	return trial
}

// sameAs returns a test for the records that have the files and settings of rel. Stops are not among them.
func (r reader) sameAs(rel *starling.Release) func(*starling.Release) bool {
	settings := func(x *starling.Release) []byte {
		return runtimeSettings(r.withOriginalHooks(x.App, x.Restores, x.Deploy))
	}
	return func(other *starling.Release) bool {
		return other.Artifact == rel.Artifact && other.Deploy.Targets != starling.StoppedTargets && bytes.Equal(settings(other), settings(rel))
	}
}

// releaseFrom returns the files and settings of a deployment, for sameAs.
func releaseFrom(d *starling.Deployment) *starling.Release {
	return &starling.Release{App: d.App, Artifact: d.Artifact, Deploy: d.Spec.Deploy}
}
