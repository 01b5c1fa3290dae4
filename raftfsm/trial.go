package raftfsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// These transitions change the state of releases. A server of level 9 does not record it, so only Goal.TrialSince
// and the advice in events may depend on it. The leader reads it, and names its choice in the command.

// setTrial changes the trial in a release's record.
func (t *tx) setTrial(rel *starling.Release, change func(*starling.Trial)) {
	if rel != nil && (rel.State != "" || t.meta.Level >= LevelTrial) { // a stored entry replays as it first ran
		t.writeTrial(rel, change)
	}
}

func (t *tx) writeTrial(rel *starling.Release, change func(*starling.Trial)) {
	next := *rel
	next.Trial = t.trialOf(rel, t.now)
	if change(&next.Trial); next.Trial != rel.Trial {
		old := get[starling.Release](t.reader, tableReleases, byID, releaseKey(rel.App, rel.Generation))
		put(t, tableReleases, old, &row[starling.Release]{rec: &next, mod: t.index})
	}
}

// beginTrial returns the trial of the release that d is about to add.
func (t *tx) beginTrial(d *starling.Deployment) starling.Trial {
	proven, previous := starling.Trial{State: starling.ReleaseProven}, t.release(d.App)
	if previous == nil {
		return proven
	}
	before, watch := t.trialOf(previous, t.now), watchLength(d.Spec.Deploy.Strategy.Traffic)
	restored := t.releaseOf(d.App, d.RollbackOf)
	lastProven := get[starling.Release](t.reader, tableReleases, byID, releaseKey(d.App, before.LastProven))
	switch {
	case restored != nil:
		return t.resumeTrial(d, restored)
	case watch == 0, d.IgnoreMetrics != nil, previous.Deploy.Targets == starling.StoppedTargets:
		return proven
	case lastProven != nil && lastProven.rec != previous && t.sameAs(lastProven.rec)(releaseFrom(d)): // as after a git revert
		return starling.Trial{State: starling.ReleaseProven, WatchOf: d.ID, WatchEnd: t.now.Add(watch)}
	case t.sameAs(previous)(releaseFrom(d)) && (before.State == starling.ReleaseProven || t.now.Before(before.WatchEnd)):
		before.FailedRollback, before.RollbackFailure, before.GaveUp = "", "", ""
		return before
	}
	return starling.Trial{State: starling.ReleaseOnTrial, WatchOf: d.ID, WatchEnd: t.now.Add(watch), LastProven: before.LastProven}
}

// resumeTrial returns the trial of a release that the rollback d has restored.
func (t *tx) resumeTrial(d *starling.Deployment, restored *starling.Release) starling.Trial {
	releases := View{reader: t.reader}.Releases(d.App)
	if i := slices.IndexFunc(releases, t.sameAs(restored)); i >= 0 {
		restored = releases[i]
	}
	before := t.trialOf(restored, t.now)
	trial := starling.Trial{State: before.State, LastProven: before.LastProven}
	if before.LastProven == restored.Generation { // also if a person has rolled it back since
		trial.State = starling.ReleaseProven
	}
	switch {
	case trial.State == starling.ReleaseRejected: // whoever has chosen it knows that it has failed
		trial.State = starling.ReleaseOnTrial
	case trial.State == starling.ReleaseOnTrial, d.IsAutomaticRollback(): // a proven release is watched too, so that its failure is reported
		trial.WatchOf, trial.WatchEnd = d.ID, t.now.Add(watchLength(t.trafficSettings(d.App)))
	}
	return trial
}

// suspendWatch stops the watch when d begins to replace the release. A release that is on trial remains on trial.
func (t *tx) suspendWatch(d *starling.Deployment) {
	if rel := t.release(d.App); rel != nil && d.Order != starling.OrderRestart && (withdraws(d) || !t.sameAs(rel)(releaseFrom(d))) {
		t.setTrial(rel, func(trial *starling.Trial) { trial.WatchEnd = time.Time{} })
	}
}

// renewWatch starts a suspended watch again, in full, when the release's successor has not succeeded.
func (t *tx) renewWatch(app string) {
	t.setTrial(t.release(app), func(trial *starling.Trial) {
		if trial.State == starling.ReleaseOnTrial && trial.WatchEnd.IsZero() && trial.WatchOf != "" {
			trial.WatchEnd = t.now.Add(watchLength(t.trafficSettings(app)))
		}
	})
}

// reject records that a release has failed. It leaves a release unchanged that is proven, or already rejected.
func (t *tx) reject(rel *starling.Release, cause starling.Cause, reason string) {
	t.setTrial(rel, func(trial *starling.Trial) {
		if trial.WatchEnd, trial.FailedRollback, trial.RollbackFailure = (time.Time{}), "", ""; trial.State == starling.ReleaseOnTrial {
			trial.State, trial.RejectedAt, trial.Cause, trial.Rejection = starling.ReleaseRejected, t.now, cause, clip(reason, maxUnhealthyBytes)
		}
	})
}

// rejectEarlierRecord rejects a replaced release that has failed in another rollout.
func (t *tx) rejectEarlierRecord(d *starling.Deployment, reason string) {
	releases := View{reader: t.reader}.Releases(d.App)
	if i := slices.IndexFunc(releases, t.sameAs(releaseFrom(d))); i > 0 && failedOnMachines(d) {
		t.reject(releases[i], d.Cause, reason)
	}
}

// rejectRolledBack records that a person's rollback, which is succeeding, has replaced a later release.
func (t *tx) rejectRolledBack(d *starling.Deployment) {
	if d.Rollback == nil || d.IsAutomaticRollback() {
		return
	}
	from := t.releaseOf(d.App, d.Rollback.From.Deployment)
	if from == nil || t.placeOfRelease(from).Compare(t.placeOf(d)) <= 0 {
		return
	}
	t.setTrial(from, func(trial *starling.Trial) {
		if trial.State != starling.ReleaseRejected {
			trial.State, trial.RejectedAt, trial.RolledBackBy = starling.ReleaseRejected, d.CreatedAt, d.Actor
			trial.Rejection = "it was rolled back by " + d.Actor + " with " + d.ID
		}
	})
}

// endAutomaticRollback precedes the revert of an automatic rollback that has not succeeded.
func (t *tx) endAutomaticRollback(d *starling.Deployment, to starling.Phase, reason string) {
	if to == starling.PhaseCancelled || d.Cause == starling.CauseAborted { // a person prefers the rejected release
		t.setTrial(t.release(d.App), func(trial *starling.Trial) {
			if trial.State == starling.ReleaseRejected {
				*trial = starling.Trial{State: starling.ReleaseOnTrial, LastProven: trial.LastProven}
			}
		})
		return
	}
	if t.meta.Level < LevelTrial {
		return
	}
	restored := t.releaseOf(d.App, d.RollbackOf)
	evidence := showsFailure(d.Cause) || slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool { return h.State == starling.HookFailed })
	postHookRan := slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool { return h.Post })
	if activated(d) && (d.Machines.Healthy > 0 || postHookRan || !d.Spec.Deploy.Strategy.AutoRevert) { // machines must not return to the rejected release
		t.addRelease(d, &starling.Goal{Origin: t.origin(d.Artifact)}, nil, t.beginTrial(d))
		if restored = t.release(d.App); !evidence { // its watch decides
			return
		}
	}
	if evidence {
		t.reject(restored, d.Cause, reason)
	}
	t.setTrial(t.release(d.App), func(trial *starling.Trial) {
		trial.FailedRollback, trial.RollbackFailure = d.ID, clip(reason, maxUnhealthyBytes)
	})
}

// preemptedTrial is beginTrial for a rollback whose release is recorded because another command has preempted it.
func (t *tx) preemptedTrial(d *starling.Deployment) starling.Trial {
	if rel := t.release(d.App); rel == nil || rel.State == "" {
		return starling.Trial{}
	}
	return t.beginTrial(d)
}

// giveUp rejects an app's newest release, although no rollback follows.
func (t *tx) giveUp(app string, cause starling.Cause, reason string) {
	if rel := t.release(app); rel != nil {
		t.writeTrial(rel, func(trial *starling.Trial) { trial.GaveUp = clip(reason, maxUnhealthyBytes) })
		t.reject(t.release(app), cause, reason)
	}
}

// trialSince returns TrialSince for a new goal or revision. It is zero in a person's rollback and in one to a proven
// release, so that a machine on which both releases fail is left behind.
func (t *tx) trialSince(g *starling.Goal) (since starling.Generation) {
	app := g.App
	if d := t.deployment(g.Deployment); d != nil && d.rec.RollbackOf != "" && !d.rec.Phase.Terminal() {
		restored := t.releaseOf(app, d.rec.RollbackOf)
		if !d.rec.IsAutomaticRollback() || restored == nil || t.trialOf(restored, t.now).State == starling.ReleaseProven {
			return since
		}
	}
	var lastProven starling.Generation
	for r := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(app)) {
		lastProven = cmp.Or(lastProven, t.trialOf(r.rec, t.now).LastProven)
		if r.rec.State == "" || r.rec.Generation.Compare(lastProven) <= 0 {
			break
		}
		since = r.rec.Generation
	}
	return since
}
