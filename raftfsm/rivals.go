package raftfsm

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Rival reports whether another region's app has the name and epoch of one that is homed here.
func (v View) Rival(a starling.AppRecords) bool {
	ours := v.summary(a.App.Name)
	return ours.Home == v.region && a.App.Home != v.region && ours.Epoch == a.App.CurrentEpoch()
}

// ownRecords returns the records of the app that a Rival competes with.
func (v View) ownRecords(rival *starling.AppRecords) *starling.AppRecords {
	ours, _ := v.appRecords(get[starling.App](v.reader, tableApps, byID, strKey(rival.App.Name)))
	return &ours
}

// LegacyRival reports whether a is a Rival, and an earlier release has stored either app.
func (v View) LegacyRival(a starling.AppRecords) bool {
	return v.Rival(a) && (a.App.ID == "" || v.summary(a.App.Name).Identity.ID == "")
}

// NeedsChoice reports whether a is a Rival, and both apps stay until a user deletes one. Both homes get the same result.
func (v View) NeedsChoice(a starling.AppRecords) bool {
	if !v.Rival(a) || !wellFormed(&a) {
		return false
	}
	ours := v.ownRecords(&a)
	if outranks(ours, &a) {
		return !expendable(&a, ours)
	}
	return !expendable(ours, &a)
}

// Yield removes from repairs the claims to names for which a third region has an app that must not be displaced.
func (v View) Yield(repairs *starling.Differences, third starling.Differences) {
	for _, better := range third.Apps {
		if better.App.Home == third.Region && wellFormed(&better) && (!v.Rival(better) || !v.displaces(&better)) {
			repairs.Apps = slices.DeleteFunc(repairs.Apps, func(a starling.AppRecords) bool { return a.App.Name == better.App.Name && v.Rival(a) })
		}
	}
}

// displaces reports whether this region's app replaces a Rival automatically.
func (v View) displaces(theirs *starling.AppRecords) bool {
	ours := v.ownRecords(theirs)
	return outranks(ours, theirs) && expendable(theirs, ours) && !ours.App.Moving() && !theirs.App.Moving()
}

// outranks orders two apps of one name. One that exists outranks a deleted one, then one with a release, then the older one.
func outranks(a, b *starling.AppRecords) bool {
	rank := func(a *starling.AppRecords) int {
		if a.App.Deleted {
			return 2
		}
		return 1 - min(1, len(a.Releases))
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.App.ID, b.App.ID), cmp.Compare(a.App.Home, b.App.Home)) < 0
}

// expendable reports whether the loser may be deleted automatically. An app that an earlier release has stored may be
// only if no secret or deployed setting is lost, and it does not stop running.
func expendable(loser, winner *starling.AppRecords) bool {
	switch {
	case loser.App.ID != "", loser.App.Deleted:
		return true
	case slices.ContainsFunc(loser.Secrets, hasValue), mayRun(loser) && (!mayRun(winner) || !runs(winner.Goal)):
		return false
	}
	return len(loser.Releases) == 0 && !mayRun(loser) || loser.App.SpecDigest() == winner.App.SpecDigest()
}

func hasValue(s *starling.Secret) bool { return len(s.Sealed) > 0 }

// mayRun reports whether any machine may run an app, even if no deployment has succeeded or a stop is under way.
func mayRun(a *starling.AppRecords) bool {
	g := a.Goal
	started := runs(g) && g.Stage.AtLeast(starling.StageActivate)
	if n := len(a.Releases); n > 0 {
		return started || a.Releases[n-1].Deploy.Targets != starling.StoppedTargets
	}
	return started || g != nil && !g.Artifact.IsZero() && g.Stopped()
}

// abridged returns what outranks and expendable read. Conflicts can last, and must leave room for other differences.
func abridged(a starling.AppRecords) starling.AppRecords {
	a.Releases = a.Releases[max(0, len(a.Releases)-1):]
	if i := slices.IndexFunc(a.Secrets, hasValue); i >= 0 {
		a.Secrets = a.Secrets[i : i+1]
	}
	return a
}

// claimName raises the epoch of this region's app, so that every region replaces its rival as after a move.
func (t *tx) claimName(rival *starling.AppRecords) {
	name := rival.App.Name
	old := get[starling.App](t.reader, tableApps, byID, strKey(name))
	app := *old.rec
	if !rival.App.Deleted {
		app.Displaced = rival.App.Home
	}
	marked := &row[starling.App]{rec: &app, mod: t.index}
	put(t, tableApps, old, marked)
	tk := &starling.Takeover{From: t.region, To: t.region, Epoch: t.epochFrom(app.CurrentEpoch()+1, t.region)}
	t.adoptApp(tk, marked, t.unfinished(name))
	t.recordDropped(rival)
	for _, r := range t.unfinished(name) {
		if r.rec.Epoch != tk.Epoch {
			t.adoptDeployment(tk, r, tk.Epoch, nil, nil)
		}
	}
}

// recordDropped adds a rival's deletion to the goal that replaces it, for machines that have missed the deletion.
func (t *tx) recordDropped(rival *starling.AppRecords) {
	old := get[starling.Goal](t.reader, tableGoals, byID, strKey(rival.App.Name))
	if old == nil || !rival.App.Deleted || rival.Goal == nil {
		return
	}
	g := *old.rec
	g.Lineage.DroppedHome, g.Lineage.DroppedData = rival.Goal.FirstHome(), rival.Goal.Wipe
	put(t, tableGoals, old, &row[starling.Goal]{rec: &g, mod: t.index})
}
