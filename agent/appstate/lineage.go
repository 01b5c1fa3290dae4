package appstate

import (
	"cmp"
	"math"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Servers send only an app's newest goal. Its lineage describes the earlier deletions that still matter.

// Deletion returns the deletion that a machine must complete before it accepts the offered goal, or nil. last is the
// goal that it accepted last, or nil. dataSince is the deletion that left data behind, if there is no such goal.
//
// Data is removed only if it is older than the deletion that asked for that.
func Deletion(offered, last *starling.Goal, dataSince starling.Generation) *starling.Goal {
	lineage := offered.Lineage
	wipes := func(since starling.Generation) bool { return !since.IsZero() && since.Compare(lineage.Wiped) < 0 }
	switch {
	case !offered.Supersedes(last), mayBeSuspended(offered, last):
		return nil
	case last == nil && wipes(dataSince):
		return deletion(offered, true)
	case last != nil && dropped(last, lineage):
		return deletion(offered, last.Wipe || lineage.DroppedData || offered.Wipe)
	case last == nil, offered.Deleted && lineage.Deleted.IsZero(): // an earlier release records no lineage
		return nil
	}
	if !offered.Deleted && !missedDeletion(offered, last) {
		return nil
	}
	setAside := last.Lineage.SetAside
	if !last.Wipe && wipes(last.Generation) && unknownToWipe(offered, last) {
		setAside = cmp.Or(setAside, last.Lineage.AppID, last.FirstHome())
	}
	g := deletion(offered, last.Wipe || wipes(last.Generation) && setAside == "")
	g.Lineage.SetAside = setAside
	return g
}

// missedDeletion reports whether the machine's app was deleted before the offered goal.
func missedDeletion(offered, last *starling.Goal) bool {
	unfinished := last.Deleted && last.Stage.AtLeast(starling.StageActivate)
	return unfinished || otherApp(offered, last) || last.Generation.Compare(offered.Lineage.Deleted) < 0
}

// mayBeSuspended reports whether the offered goal may be a stop that a restore has suspended, because the machine's app may be
// newer. A stop that is just beginning looks the same, so one that follows the machine's app does not count.
func mayBeSuspended(offered, last *starling.Goal) bool {
	if !offered.Stopped() || offered.Stage.AtLeast(starling.StageActivate) {
		return false
	}
	if offered.Deleted || last == nil {
		return offered.Deleted
	}
	return last.Generation.Compare(offered.Lineage.Deleted) >= 0 && last.Lineage.AppID >= offered.Lineage.AppID
}

// otherApp reports whether the machine's app has an ID, and the offered goal is known to belong to another.
func otherApp(offered, last *starling.Goal) bool {
	o, l := offered.Lineage, last.Lineage
	if o.AppID != "" || l.AppID == "" {
		return l.AppID != "" && l.AppID != o.AppID
	}
	return o.Ordinal != 0 && o.Ordinal < l.Ordinal || rivals(offered, last)
}

// rivals reports whether two goals belong to apps that were created in different regions.
func rivals(a, b *starling.Goal) bool {
	return a.FirstHome() != "" && b.FirstHome() != "" && a.FirstHome() != b.FirstHome()
}

// unknownToWipe reports whether the machine's app was created on the other side of a partition from the last deletion
// of data, which therefore did not include it. IDs sort by creation.
func unknownToWipe(offered, last *starling.Goal) bool {
	o, l := offered.Lineage, last.Lineage
	if rivals(offered, last) {
		return o.Wiped.Epoch == last.Generation.Epoch || l.AppID > o.WipedID
	}
	createdLater := l.AppID > o.WipedID && (o.WipedID != "" || !l.Deleted.IsZero())
	return createdLater && o.Wiped.Epoch > last.Generation.Epoch
}

// dropped reports whether a goal belongs to the app that was deleted in favor of the lineage's app.
func dropped(g *starling.Goal, lineage starling.Lineage) bool {
	rivalDropped := lineage.DroppedHome != "" && lineage.DroppedHome != lineage.FirstHome
	return rivalDropped && g.Generation.Epoch == 1 && g.FirstHome() == lineage.DroppedHome
}

// Obsolete reports whether a restore offers again a deletion that preceded the app which the machine has now.
func Obsolete(offered, last *starling.Goal) bool {
	suspendedDeletion := offered.Deleted && !offered.Stage.AtLeast(starling.StageActivate)
	if !suspendedDeletion || last == nil || last.Deleted {
		return false
	}
	return !offered.Lineage.Deleted.IsZero() && offered.Lineage.Deleted.Compare(last.Lineage.Deleted) <= 0
}

func deletion(offered *starling.Goal, wipe bool) *starling.Goal {
	if offered.Deleted {
		g := *offered
		g.Wipe = wipe
		return &g
	}
	return &starling.Goal{
		App: offered.App, Home: offered.Home, Generation: offered.Generation.Prev(), Revision: math.MaxUint32,
		Deploy: starling.DeploySpec{Targets: starling.StoppedTargets}, Stage: starling.StageActivate, Cutoff: starling.CutoffAll,
		Priority: starling.MaxPriority, Deleted: true, Wipe: wipe,
	}
}
