package raftfsm

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// After a takeover or a restore, a home may send records that do not descend from those of another region. That region
// shows its own records to the home before it replaces them, so that the home can keep what must not be lost.

// TypeReconcile names the command Reconcile.
const TypeReconcile Type = "app.reconcile"

// Reconcile gives an app's home the records that another region is about to replace. Repeating it changes nothing.
type Reconcile struct {
	Region  string              `json:"region"`
	Records starling.AppRecords `json:"records"`
}

// Overwritten returns the records that a batch would replace, although its home may not know them.
func (v View) Overwritten(m *starling.Mirror) (out []starling.AppRecords) {
	for _, a := range m.Apps {
		if a == nil || a.Home != m.Home {
			continue
		}
		known := get[starling.App](v.reader, tableApps, byID, strKey(a.Name))
		switch {
		case known == nil:
		case known.rec.Home == v.region && known.rec.CurrentEpoch() < a.CurrentEpoch() && known.rec.Upkeep.Move.To != a.Home:
			all, changed := v.appRecords(known)
			if tk := v.takeoverIn(m); tk == nil || changed > tk.Mirror {
				out = append(out, abridged(all))
			}
		case reapplied(summaryOf(a), known.rec):
			all, _ := v.appRecords(known)
			out = append(out, v.withArtifacts(all))
		}
	}
	return out
}

// takeoverIn returns the first takeover of this region that a batch announces, or nil.
func (v View) takeoverIn(m *starling.Mirror) *starling.Takeover {
	if i := slices.IndexFunc(m.Takeovers, func(tk *starling.Takeover) bool { return tk != nil && tk.From == v.region }); i >= 0 {
		return m.Takeovers[i]
	}
	return nil
}

// Reconciles reports whether the command would change anything.
func (v View) Reconciles(p *Reconcile) bool { return len(v.reconcileSteps(p)) > 0 }

func (t *tx) reconcile(p *Reconcile) (Result, error) {
	if err := starling.CheckName("region", p.Region); err != nil {
		return Result{}, err
	}
	if err := t.checkApp(&p.Records.App); err != nil {
		return Result{}, err
	}
	for _, step := range (View{reader: t.reader, meta: t.meta}).reconcileSteps(p) {
		step(t, &p.Records)
	}
	return Result{}, nil
}

func (v View) reconcileSteps(p *Reconcile) (steps []func(*tx, *starling.AppRecords)) {
	theirs := &p.Records
	ours, ok := v.App(theirs.App.Name)
	switch {
	case !ok || ours.Home != v.region || ours.Moving() || p.Region == v.region || !wellFormed(theirs):
	case theirs.App.Home == p.Region && theirs.App.CurrentEpoch() < ours.CurrentEpoch():
		if v.madePrivate(ours, &theirs.App) {
			steps = append(steps, (*tx).adoptLabels)
		}
		if len(v.hooksToReturn(ours, theirs)) > 0 {
			steps = append(steps, (*tx).holdForHooks)
		}
	case !reapplied(summaryOf(ours), &theirs.App) || !v.predatesRestore(theirs):
	case len(theirs.Releases) > 0 && v.release(ours.Name) == nil:
		steps = append(steps, (*tx).recoverApp)
	case ours.Displaced == "" && !v.mayHavePruned(theirs):
		steps = append(steps, (*tx).mergeLostApp)
	}
	return steps
}

// madePrivate reports whether a former home has the app's newest labels, and a private rule selects them.
func (v View) madePrivate(ours, theirs *starling.App) bool {
	return starling.IdentityOf(ours).Same(starling.IdentityOf(theirs)) && theirs.LabelsAt.After(ours.LabelsAt) && !maps.Equal(ours.Labels, theirs.Labels) &&
		len(v.privateRules(theirs)) > 0
}

func (t *tx) adoptLabels(theirs *starling.AppRecords) {
	t.changeApp(theirs.App.Name, func(a *starling.App) { a.Labels, a.LabelsAt = theirs.App.Labels, theirs.App.LabelsAt })
	t.emit(starling.Event{Type: starling.EventAppApplied, App: theirs.App.Name, Detail: "kept the labels that region " + theirs.App.Home + " set, because they make the app private"})
}

func (t *tx) changeApp(name string, change func(*starling.App)) {
	old := get[starling.App](t.reader, tableApps, byID, strKey(name))
	app := *old.rec
	change(&app)
	app.Revision = t.index
	put(t, tableApps, old, &row[starling.App]{rec: &app, mod: t.index})
}

// hooksToReturn lists the region hooks that a former home must run because it has left the newest release on its own.
func (v View) hooksToReturn(ours *starling.App, theirs *starling.AppRecords) (runs []starling.HookRun) {
	region, rel := theirs.App.Home, v.release(ours.Name)
	if rel == nil || v.Excludes(ours.Name, region) || slices.Contains(heldRegions(rel.MissedHooks), region) {
		return nil
	}
	hooks := *v.regionHooksOf(rel)
	if !theirs.App.Deleted && starling.IdentityOf(ours).Same(starling.IdentityOf(&theirs.App)) {
		deployment, artifact := v.reached(theirs)
		if artifact.IsZero() || artifact == rel.Artifact || v.releaseOf(ours.Name, deployment) != nil {
			return nil
		}
		if !slices.ContainsFunc(v.Releases(ours.Name), func(r *starling.Release) bool { return r.Artifact == artifact }) {
			hooks, _ = hooks.ForRollback(&theirs.App.Deploy.Hooks, false)
		}
	}
	for _, post := range []bool{false, true} {
		h := starling.HookRun{Scope: starling.HookRegion, Post: post, Region: region, State: starling.HookWaiting}
		if len(h.Command(&hooks)) > 0 && !slices.ContainsFunc(rel.MissedHooks, func(m starling.HookRun) bool { return m.Name() == h.Name() }) {
			runs = append(runs, h)
		}
	}
	return runs
}

// reached returns what a former home has told its machines to run. It ignores a roll-out that this region has continued.
func (v View) reached(theirs *starling.AppRecords) (deployment string, artifact starling.Digest) {
	if g := theirs.Goal; runs(g) && g.Stage.AtLeast(starling.StageActivate) {
		if d, ok := v.Deployment(g.Deployment); !ok || d.CurrentEpoch() <= g.Generation.Epoch {
			return g.Deployment, g.Artifact
		}
	}
	if n := len(theirs.Releases); n > 0 {
		return theirs.Releases[n-1].Deployment, theirs.Releases[n-1].Artifact
	}
	return "", starling.Digest{}
}

func (t *tx) holdForHooks(theirs *starling.AppRecords) {
	v, name := View{reader: t.reader, meta: t.meta}, theirs.App.Name
	ours, _ := v.App(name)
	missed := slices.Concat(t.missedBy(name), v.hooksToReturn(ours, theirs))
	slices.SortStableFunc(missed, func(a, b starling.HookRun) int {
		if a.Region != b.Region {
			return strings.Compare(a.Region, b.Region)
		}
		return strings.Compare(b.Name(), a.Name()) // pre, then post
	})
	t.setMissedHooks(name, missed)
	if g := get[starling.Goal](t.reader, tableGoals, byID, strKey(name)); g != nil && runs(g.rec) && t.repeatsRelease(g.rec) {
		t.changeGoal(g, func(g *starling.Goal) { g.Held = heldRegions(missed) })
	}
}

// mergeLostApp lets an app that was created after a restore continue the one that the restore lost, if the same people
// control both. Without the loss, applying its file would have updated that app.
func (t *tx) mergeLostApp(lost *starling.AppRecords) {
	v := View{reader: t.reader, meta: t.meta}
	ours, _ := v.App(lost.App.Name)
	if maps.Equal(ours.Labels, lost.App.Labels) && (ours.Deploy.Targets == lost.App.Deploy.Targets || !v.grantsByTargets()) {
		t.adoptOlder(ours.Name, lost)
	}
	t.changeApp(ours.Name, func(a *starling.App) { a.Displaced = t.region })
}

// grantsByTargets reports whether an app's targets can decide who controls it.
func (v View) grantsByTargets() bool {
	limited := func(g *starling.Grant) bool { return g != nil && len(g.Regions)+len(g.MachineTags) > 0 }
	return slices.ContainsFunc(v.Rules().Rules, func(r starling.Rule) bool { return limited(&r.Grant) }) ||
		slices.ContainsFunc(v.Tokens(), func(k *starling.Token) bool { return limited(k.Grant) })
}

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
