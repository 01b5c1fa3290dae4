package raftfsm

import (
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
