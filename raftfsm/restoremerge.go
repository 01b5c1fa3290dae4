package raftfsm

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// keepMachines merges the rosters of the snapshot and the live state. The newer one supplies the cells. A machine
// that only the other knows gets a cell when it next registers. A revocation in either one holds.
func (t *tx) keepMachines(backup, live View, inPlace bool) {
	other := live
	if inPlace {
		other = backup
		replaceRows[starling.Machine](t, live, tableMachines, nil)
		replaceRows[starling.Cell](t, live, tableCells, nil)
		replaceRows[rackShare](t, live, tableRacks, nil)
		replaceRows[slots](t, live, tableSlots, nil)
		t.meta.Machines = live.meta.Machines
	}
	t.meta.Cells = max(t.meta.Cells, live.meta.Cells)
	for o := range other.Machines("") {
		m, have := *o, t.machine(o.Name)
		switch {
		case have == nil && inPlace && o.Standing != starling.StandingRevoked && live.removed(o):
			continue
		case have == nil:
			t.meta.Machines++
		case o.Standing == starling.StandingRevoked && !reenrolled(have.rec, o):
			m = *have.rec
			m.Standing, m.Cordoned, m.Evicted = starling.StandingRevoked, false, false
		case have.rec.Standing == starling.StandingRevoked || !reenrolled(o, have.rec):
			continue
		}
		t.move(have, &m, "")
	}
}

// reenrolled reports whether m took the name of an earlier machine, with a key of its own.
func reenrolled(m, earlier *starling.Machine) bool {
	return !m.Key.IsZero() && m.Key != earlier.Key && m.EnrolledAt.After(earlier.EnrolledAt)
}

// keepRevocations carries over revoked tokens, used join tokens and ended sessions. If that revokes an operator
// token of the snapshot, newer operator tokens are kept too, or nobody might be able to operate the region.
func (t *tx) keepRevocations(live View) {
	rotated := false
	for _, k := range live.Tokens() {
		old := get[starling.Token](t.reader, tableTokens, byID, strKey(k.ID))
		if k.Revoked && old != nil && !old.rec.Revoked {
			rotated = rotated || k.Role == starling.ACLOperator
			t.putToken(old, k)
		}
	}
	for _, k := range live.Tokens() {
		if (k.Revoked || rotated && k.Role == starling.ACLOperator) && get[starling.Token](t.reader, tableTokens, byID, strKey(k.ID)) == nil {
			t.putToken(nil, k)
		}
	}
	for _, k := range live.JoinTokens() {
		if old := t.joinToken(k.ID); old != nil {
			merged := *old.rec
			merged.Uses, merged.Revoked = max(merged.Uses, k.Uses), merged.Revoked || k.Revoked
			put(t, tableJoinTokens, old, &row[starling.JoinToken]{rec: &merged})
		} else if name, ok := strings.CutPrefix(k.Name, ReplacementToken("")); ok {
			if m, known := live.Machine(name); known && m.Standing == starling.StandingRevoked { // the replacement is pending
				put(t, tableJoinTokens, nil, &row[starling.JoinToken]{rec: k})
			}
		}
	}
	for o := range scan[starling.SignOut](live.reader, tableSignOuts, byID, nil) {
		t.putSignOut(o.rec)
	}
}

// continues reports whether v descends from a backup's state with no restore in between. A token of this region that
// both contain rules out an unrelated cluster.
func (v View) continues(backup View) bool {
	if v.meta.Floor != backup.meta.Floor || v.meta.Index < backup.meta.Index {
		return false
	}
	return slices.ContainsFunc(backup.Tokens(), func(k *starling.Token) bool {
		_, ok := v.TokenByHash(k.Hash)
		return ok && k.Region == v.region
	}) || slices.ContainsFunc(backup.JoinTokens(), func(k *starling.JoinToken) bool {
		have, ok := v.JoinToken(k.ID)
		return ok && have.Hash == k.Hash
	})
}

// revokePruned revokes the tokens and join tokens that a continuation of the backup lacks: only invalid ones are pruned.
func (t *tx) revokePruned(backup, live View) {
	for _, k := range backup.Tokens() {
		if _, ok := live.Token(k.ID); !ok {
			pruned := *k
			pruned.Revoked = true
			t.putToken(get[starling.Token](t.reader, tableTokens, byID, strKey(k.ID)), &pruned)
		}
	}
	for _, k := range backup.JoinTokens() {
		if _, ok := live.JoinToken(k.ID); !ok {
			pruned := *k
			pruned.Revoked = true
			put(t, tableJoinTokens, t.joinToken(k.ID), &row[starling.JoinToken]{rec: &pruned})
		}
	}
}

// activatedStop reports whether a goal, which may be nil, tells machines to stop the app now.
func activatedStop(g *starling.Goal) bool {
	return g != nil && !runs(g) && g.Stage.AtLeast(starling.StageActivate)
}

// runs reports whether a goal, which may be nil, has machines run anything.
func runs(g *starling.Goal) bool { return g != nil && !g.Artifact.IsZero() && !g.Stopped() }

// covers reports whether a selector is sure to match every machine that another matches.
func covers(targets, other string) bool {
	return targets == "" || starling.CommonTargets(targets) == starling.CommonTargets(other)
}

// mustKeep reports whether the state being restored would hide an app or stop it on some machine. now is the
// app's present goal, or nil.
func (t *tx) mustKeep(app string, now *starling.Goal) bool {
	a, ok := find(get[starling.App](t.reader, tableApps, byID, strKey(app)))
	if !ok || a.Deleted {
		return true
	}
	then, _ := find(get[starling.Goal](t.reader, tableGoals, byID, strKey(app)))
	return a.Home == t.region && runs(now) && (!runs(then) || !covers(then.Deploy.Targets, now.Deploy.Targets))
}

// keepApps copies apps from the live state, and returns their names: those that mustKeep or outranksFeed names, and
// those that succeed the backup's.
func (t *tx) keepApps(live View) map[string]bool {
	kept := map[string]bool{}
	for a := range scan[starling.App](live.reader, tableApps, byMod, nil) {
		name := a.rec.Name
		goal, _ := live.Goal(name)
		then := get[starling.App](t.reader, tableApps, byID, strKey(name))
		if then != nil && goal == nil && !a.rec.Deleted && slices.Contains(t.meta.Feed.Stubs, name) {
			t.replaceStub(then, *a.rec, live)
			kept[name] = true
			continue
		}
		keep := t.mustKeep(name, goal) || t.outranksFeed(goal) || then != nil && succeeds(a.rec, then.rec)
		if _, busy := live.UnderWay(name); busy && live.release(name) != nil { // some machines still run the last release
			rel := live.release(name)
			keep = keep || t.mustKeep(name, &starling.Goal{Artifact: rel.Artifact, Deploy: rel.Deploy})
		}
		if !keep {
			continue
		}
		if t.copyApp(live, name); !a.rec.Deleted {
			kept[name] = true
		}
	}
	for a := range scan[starling.Artifact](live.reader, tableArtifacts, byID, nil) {
		id := digKey(a.rec.Digest)
		if (kept[a.rec.App] || t.inUse(a.rec.Digest)) && get[starling.Artifact](t.reader, tableArtifacts, byID, id) == nil {
			t.step()
			t.putArtifact(nil, a.rec)
			replaceRows[placed](t, live, tablePlaced, id)
		}
	}
	for tk := range scan[starling.Takeover](live.reader, tableTakeovers, byMod, nil) { // they fence the earlier homes
		put(t, tableTakeovers, nil, tk)
	}
	return kept
}

// undoFirstGoals gives an empty goal to the apps that were first deployed after the backup, and are stopped now. Without
// a goal they would count as lost, and another region's copy would replace the restored spec and secrets.
func (t *tx) undoFirstGoals(live View) {
	for _, a := range own[starling.App](t, tableApps) {
		name := a.rec.Name
		now, _ := live.Goal(name)
		if activatedStop(now) && !now.Deleted && get[starling.Goal](t.reader, tableGoals, byID, strKey(name)) == nil {
			g := t.emptyGoal(name, now.Generation.Next())
			g.Lineage = now.Lineage
			put(t, tableGoals, nil, &row[starling.Goal]{rec: g, mod: t.step()})
		}
	}
}

// succeeds reports whether an app has changed its home since a backup, or was created after the backup's was deleted.
func succeeds(now, then *starling.App) bool {
	recreated := now.DeletedAt.After(then.DeletedAt) && (!now.Deleted || now.ID != then.ID)
	return recreated || now.CurrentEpoch() > then.CurrentEpoch()
}

// keepCopies keeps what the live state has since copied from other regions, which may be unreachable.
func (t *tx) keepCopies(live View, inPlace bool) {
	newer := func(home string) bool { return home != t.region && (inPlace || live.mirrored(home) > t.mirrored(home)) }
	for a := range scan[starling.App](live.reader, tableApps, byID, nil) {
		if newer(a.rec.Home) && t.yieldsTo(a.rec, inPlace && live.meta.Buried > 0) {
			t.copyApp(live, a.rec.Name)
		}
	}
	for tk := range scan[starling.Takeover](live.reader, tableTakeovers, byID, nil) {
		if newer(tk.rec.To) {
			put(t, tableTakeovers, nil, tk)
		}
	}
}

// yieldsTo reports whether a copy from another region replaces what the backup has under its name. In the epoch of this
// region's own app it is a rival, unless that app was deleted. pruned says that a deletion may have left no record.
func (t *tx) yieldsTo(c *starling.App, pruned bool) bool {
	then, ok := find(get[starling.App](t.reader, tableApps, byID, strKey(c.Name)))
	if !ok || then.Home != t.region {
		return true
	}
	return c.CurrentEpoch() > then.CurrentEpoch() || c.CurrentEpoch() == then.CurrentEpoch() && (then.Deleted || pruned)
}

// copyApp replaces an app's records with those of another state.
func (t *tx) copyApp(from View, name string) {
	replaceRows[starling.App](t, from, tableApps, strKey(name))
	replaceRows[starling.Goal](t, from, tableGoals, strKey(name))
	replaceRows[starling.Release](t, from, tableReleases, strKey(name))
	replaceRows[starling.Secret](t, from, tableSecrets, strKey(name))
	t.dropUnfinished(name)
	for d := range scan[starling.Deployment](from.reader, tableDeployments, byApp, strKey(name)) {
		t.step()
		t.putDeployment(t.deployment(d.rec.ID), d.rec)
	}
}

// dropUnfinished drops an app's unfinished deployments, which are outdated copies from a backup.
func (t *tx) dropUnfinished(app string) {
	for _, d := range collect(scan[starling.Deployment](t.reader, tableDeployments, byApp, strKey(app))) {
		if !d.rec.Phase.Terminal() {
			drop(t, tableDeployments, d)
			t.countDeployment(d, -1)
		}
	}
	t.relane(app)
}

// replaceRows replaces the rows whose ID has a prefix by those of another state.
func replaceRows[T any](t *tx, from View, table string, prefix []byte) {
	dropAll[T](t, table, prefix)
	for r := range scan[T](from.reader, table, byID, prefix) {
		put(t, table, nil, r)
	}
}

// revertStops reports whether reverting a deployment could stop its app on a machine that has switched to it.
func (t *tx) revertStops(d *starling.Deployment) bool {
	g, err := t.goalOf(d)
	if err != nil || !runs(g.rec) || !g.rec.Stage.AtLeast(starling.StageActivate) {
		return false
	}
	rel := t.release(d.App)
	return rel == nil || !covers(rel.Deploy.Targets, g.rec.Deploy.Targets)
}

// StopSuspended reports whether an app counts as stopped although machines are not told to stop it, as after a restore.
func (v View) StopSuspended(app string) bool {
	g, ok := v.Goal(app)
	return ok && g.Stopped() && !activatedStop(g)
}

// suspendStops keeps machines from acting on goals that run nothing: the app may have been started since the snapshot.
// A stop that the live state has activated too stays in force.
func (t *tx) suspendStops(live View) {
	for _, g := range own[starling.Goal](t, tableGoals) {
		if now, _ := live.Goal(g.rec.App); !runs(g.rec) && !activatedStop(now) {
			t.changeGoal(g, func(g *starling.Goal) { g.Stage, g.Wipe = starling.StageFetch, false })
		}
	}
}
