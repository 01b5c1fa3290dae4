package raftfsm

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// restoreDiff lists what a restore does, by comparing the live state, the backup and the result.
type restoreDiff struct {
	live, backup, next View
	inPlace            bool
	keptApps           map[string]bool

	groups map[changeGroup][]starling.RestoreChange
}

type changeGroup struct {
	effect starling.RestoreEffect
	kind   string
}

func (d *restoreDiff) add(effect starling.RestoreEffect, kind, name, detail string) {
	g := changeGroup{effect, kind}
	d.groups[g] = append(d.groups[g], starling.RestoreChange{Effect: effect, Kind: kind, Name: name, Detail: detail})
}

func (d *restoreDiff) changes() []starling.RestoreChange {
	d.groups = map[changeGroup][]starling.RestoreChange{}
	d.apps()
	d.machines()
	d.tokens()
	d.settings()
	if !d.inPlace {
		d.newServerRisks()
	}
	var out []starling.RestoreChange
	for _, g := range slices.SortedFunc(maps.Keys(d.groups), func(a, b changeGroup) int {
		return cmp.Or(cmp.Compare(a.effect, b.effect), cmp.Compare(a.kind, b.kind))
	}) {
		all := d.groups[g]
		out = append(out, all[:min(len(all), starling.MaxRestoreChanges)]...)
		if more := len(all) - starling.MaxRestoreChanges; more > 0 {
			out = append(out, starling.RestoreChange{Effect: g.effect, Kind: g.kind, Detail: fmt.Sprintf("and %d more", more)})
		}
	}
	return out
}

// newServerRisks lists what may be readmitted or stopped because new servers have no record of the time since the backup.
func (d *restoreDiff) newServerRisks() {
	since := "since " + d.backup.meta.Clock.Format(time.RFC3339)
	d.add(starling.RestoreUnknown, "revocations", "", "tokens, join tokens and sessions revoked "+since+" are valid again: revoke them after the restore")
	if d.backup.meta.Feed.Applied {
		return
	}
	const noFeed = "without a newer --feed, "
	d.add(starling.RestoreUnknown, "revocations", "", noFeed+"machines revoked "+since+" are valid again")
	d.add(starling.RestoreUnknown, "apps", "", noFeed+"apps created "+since+" keep running but are not listed, unless another region has a copy; one with the name of an app in the snapshot is stopped, and replaced by that")
	d.add(starling.RestoreUnknown, "releases", "", "apps deployed "+since+" return to the snapshot's release and secrets, in all regions; a newer --feed lists them")
	for _, g := range d.next.Goals() {
		if g.Home == d.next.region && runs(g) && g.Deploy.Targets != "" {
			d.add(starling.RestoreUnknown, "targets", g.App, fmt.Sprintf("%sit stops on machines that do not match %q", noFeed, g.Deploy.Targets))
		}
	}
	for _, m := range d.next.MachinesIn(starling.StandingDraining) {
		if !m.Cordoned {
			d.add(starling.RestoreUnknown, "drain", m.Name, noFeed+"its apps stop if it was undrained "+since)
		}
	}
}

func (d *restoreDiff) apps() {
	for _, a := range d.next.Apps() {
		now, exists := d.live.App(a.Name)
		switch {
		case a.Home != d.next.region:
			continue
		case d.keptApps[a.Name]:
			d.add(starling.RestoreKept, "app", a.Name, "it is missing from the snapshot, could be stopped by it, or has an earlier home in it")
		case a.Stub && slices.Contains(d.backup.meta.Feed.Stubs, a.Name):
			d.add(starling.RestoreKept, "app", a.Name, "it is only in the feed, without its labels, source and secrets: apply its file again")
		case !exists && d.inPlace:
			d.add(starling.RestoreReverted, "app", a.Name, "it was deleted and exists again")
		case exists && !maps.Equal(now.Labels, a.Labels):
			d.add(starling.RestoreReverted, "app", a.Name, "its spec was applied after the snapshot, with other labels: its permissions may change, and it may no longer be private")
		case exists && now.Revision != a.Revision:
			d.add(starling.RestoreReverted, "app", a.Name, "its spec was applied after the snapshot")
		}
		from, _ := d.live.Goal(a.Name)
		to, deployed := d.next.Goal(a.Name)
		switch fed := d.backup.meta.Feed.Running[a.Name]; {
		case from == nil && fed != "":
			d.add(starling.RestoreReverted, "release", a.Name, fmt.Sprintf("machines switch from %s to %s", fed, goalText(to)))
		case switches(from, to):
			d.add(starling.RestoreReverted, "release", a.Name, fmt.Sprintf("machines switch from %s to %s", goalText(from), goalText(to)))
		case deployed && !runs(to) && !activatedStop(to):
			d.add(starling.RestoreUnknown, "release", a.Name, "it was not running at the time of the snapshot; machines that run it now keep running it")
		}
		for _, s := range d.live.Secrets(a.Name) {
			if _, ok := d.next.Secret(s.App, s.Name, s.Version); !ok {
				d.add(starling.RestoreLost, "secret", s.App+"/"+s.Name, "the value set at "+s.SetAt.Format(time.RFC3339))
			}
		}
	}
	for r := range scan[starling.Deployment](d.live.reader, tableDeployments, byMod, nil) {
		if after, ok := d.next.Deployment(r.rec.ID); !ok {
			d.add(starling.RestoreLost, "deployment", r.rec.ID, fmt.Sprintf("of %s, %s", r.rec.App, r.rec.Phase))
		} else if after.Phase != r.rec.Phase {
			d.add(starling.RestoreReverted, "deployment", r.rec.ID, fmt.Sprintf("of %s, from %s to %s", r.rec.App, r.rec.Phase, after.Phase))
		}
	}
	for r := range scan[starling.Artifact](d.live.reader, tableArtifacts, byMod, nil) {
		if r.rec.Region == d.live.region && get[starling.Artifact](d.next.reader, tableArtifacts, byID, digKey(r.rec.Digest)) == nil {
			d.add(starling.RestoreLost, "artifact", r.rec.Digest.Short(), r.rec.App)
		}
	}
}

// switches reports whether machines start another release when one goal replaces another. Either may be nil.
func switches(from, to *starling.Goal) bool {
	return from != nil && runs(to) && (!runs(from) || from.Deployment != to.Deployment)
}

func goalText(g *starling.Goal) string {
	if !runs(g) {
		return "nothing"
	}
	return fmt.Sprintf("%s (%s)", g.Artifact.Short(), g.Deployment)
}

func (d *restoreDiff) machines() {
	for m := range d.next.Machines("") {
		now, known := d.live.Machine(m.Name)
		then, saved := d.backup.Machine(m.Name)
		switch {
		case !known && d.inPlace:
			d.add(starling.RestoreReverted, "machine", m.Name, "it was removed and is "+string(m.Standing)+" again")
		case !known && m.Standing == starling.StandingRevoked:
			d.add(starling.RestoreKept, "machine", m.Name, "it stays revoked")
		case known && now.Standing != m.Standing:
			d.add(starling.RestoreReverted, "machine", m.Name, fmt.Sprintf("from %s to %s", now.Standing, m.Standing))
		case !known && m.Standing != starling.StandingActive:
			d.add(starling.RestoreReverted, "machine", m.Name, string(m.Standing))
		case !saved || then.Standing != m.Standing:
			d.add(starling.RestoreKept, "machine", m.Name, string(m.Standing))
		}
	}
}

func (d *restoreDiff) tokens() {
	for _, k := range d.live.Tokens() {
		then, saved := d.backup.Token(k.ID)
		switch after, ok := d.next.Token(k.ID); {
		case k.Region != d.next.region:
		case !ok:
			d.add(starling.RestoreLost, "token", k.ID, k.Name)
		case after.Revoked && !k.Revoked:
			d.add(starling.RestoreReverted, "token", k.ID, k.Name+" is revoked")
		case saved && k.Revoked && !then.Revoked:
			d.add(starling.RestoreKept, "token", k.ID, k.Name+" stays revoked")
		case !saved && !k.Revoked:
			d.add(starling.RestoreKept, "token", k.ID, k.Name+" may have replaced a revoked operator token")
		}
	}
	for _, k := range d.next.Tokens() {
		if _, ok := d.live.Token(k.ID); !ok && !k.Revoked && (k.ExpiresAt.IsZero() || k.ExpiresAt.After(d.next.meta.Clock)) {
			d.add(starling.RestoreReverted, "token", k.ID, k.Name+" is valid again")
		}
	}
	diffTable(d, tableJoinTokens, "join token", func(k *starling.JoinToken) (string, []byte) { return k.ID, nil })
}

func (d *restoreDiff) settings() {
	diffTable(d, tableWebhooks, "webhook", func(w *starling.Webhook) (string, []byte) { return w.Name, w.Sealed })
	diffTable(d, tableSinks, "sink", func(s *starling.Sink) (string, []byte) { return s.Name, s.Sealed })
	if from, to := d.live.Rules().Revision, d.next.Rules().Revision; from != to {
		d.add(starling.RestoreReverted, "rules", "", fmt.Sprintf("from revision %d to %d", from, to))
	}
}

// diffTable lists the records of a table that disappear, reappear or get another secret.
func diffTable[T any](d *restoreDiff, table, kind string, describe func(*T) (id string, sealed []byte)) {
	for r := range scan[T](d.live.reader, table, byID, nil) {
		if id, _ := describe(r.rec); get[T](d.next.reader, table, byID, strKey(id)) == nil {
			d.add(starling.RestoreLost, kind, id, "")
		}
	}
	for r := range scan[T](d.next.reader, table, byID, nil) {
		id, sealed := describe(r.rec)
		if now := get[T](d.live.reader, table, byID, strKey(id)); now == nil {
			d.add(starling.RestoreReverted, kind, id, "it exists again")
		} else if _, present := describe(now.rec); !bytes.Equal(present, sealed) {
			d.add(starling.RestoreReverted, kind, id, "it has the snapshot's secret again")
		}
	}
}
