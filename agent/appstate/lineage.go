package appstate

import (
	"cmp"
	"math"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Servers send only an app's newest goal. A machine that was away while the app was deleted and created again therefore
// never gets the deletion, and would start the new app on the old one's files. So each goal has a lineage, which names
// its app and the last deletions under that name. This file derives from it what a machine has missed.
//
// In the examples, A, B and C are apps that were created in that order under one name. 1.3 is a generation: epoch 1,
// sequence 3. A wipe is a deletion that includes the data, as with `app delete --data`.

// Deletion returns the deletion that a machine must complete before it accepts the offered goal, or nil. last is the
// goal that it accepted last, or nil. dataSince is the deletion that left data behind, if there is no such goal.
//
// Data is removed only if it is older than the deletion that asked for that.
func Deletion(offered, last *starling.Goal, dataSince starling.Generation) *starling.Goal {
	lineage := offered.Lineage
	wipes := func(since starling.Generation) bool { return !since.IsZero() && since.Compare(lineage.Wiped) < 0 }
	switch {
	case !offered.Supersedes(last), mayBeSuspended(offered, last):
		// The machine runs B at 1.7, and a server that lags behind offers A at 1.2. B stays.
		return nil
	case last == nil && wipes(dataSince):
		// The machine kept the data when A was deleted at 1.3, and was away when B was wiped at 1.6. It removes the
		// data before it runs C. Data that it had kept at a deletion after 1.6 would stay.
		return deletion(offered, true)
	case last != nil && dropped(last, lineage):
		// The machine runs B, which was wiped to settle a name conflict with A. It wipes B before it runs A.
		return deletion(offered, last.Wipe || lineage.DroppedData || offered.Wipe)
	case last == nil, offered.Deleted && lineage.Deleted.IsZero():
		// A new machine is offered B, and has nothing of A to delete. Or a deletion was stored
		// without a lineage, and the machine accepts it like any other goal.
		return nil
	}
	if !offered.Deleted && !missedDeletion(offered, last) {
		// A was deleted at 1.3. The machine runs B at 1.4 and is offered B at 1.5: an ordinary deployment.
		return nil
	}
	setAside := last.Lineage.SetAside
	if !last.Wipe && wipes(last.Generation) && unknownToWipe(offered, last) {
		// A was wiped across a partition, while this machine ran B. Nobody asked to remove B's data, and the next app
		// must not read it, so it is moved aside.
		setAside = cmp.Or(setAside, last.Lineage.AppID, last.FirstHome())
	}
	// A was wiped at 1.3, B was deleted with its data kept at 1.6, and C is offered. A machine that still runs A at 1.2
	// removes the data. One that runs B at 1.4 keeps it for C.
	g := deletion(offered, last.Wipe || wipes(last.Generation) && setAside == "")
	g.Lineage.SetAside = setAside
	return g
}

// missedDeletion reports whether the machine's app was deleted before the offered goal.
//
//   - The machine accepted the deletion of A at 1.3, but is still stopping it when B is offered. It finishes first.
//   - It runs B, and a restore brings back A. No deletion is recorded, but the IDs differ.
//   - It runs A at 1.2, and is offered 1.4, whose lineage has a deletion at 1.3. This works without IDs.
func missedDeletion(offered, last *starling.Goal) bool {
	unfinished := last.Deleted && last.Stage.AtLeast(starling.StageActivate)
	return unfinished || otherApp(offered, last) || last.Generation.Compare(offered.Lineage.Deleted) < 0
}

// mayBeSuspended reports whether the offered goal may be a stop that a restore has suspended, because the machine's app may be
// newer. A stop that is just beginning looks the same, so one that follows the machine's app does not count.
//
// For example, a snapshot has B as stopped or deleted, and C was created afterwards. The restore offers B's goal again,
// but not activated, and a machine that runs C must not delete it. If B is only stopped, a machine that still runs A
// from before A's deletion does complete that deletion.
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
//
//   - The machine runs B and is offered A, both with IDs: another app.
//   - A restore brings back A, which 0.3.0 created without an ID. Its ordinal is below B's: another app.
//   - A goal of B was stored without its ID. The ordinal is B's or is missing: the same app.
//   - A has no ID, and has won a name conflict against B. Their first homes differ: another app.
func otherApp(offered, last *starling.Goal) bool {
	o, l := offered.Lineage, last.Lineage
	if o.AppID != "" || l.AppID == "" {
		return l.AppID != "" && l.AppID != o.AppID
	}
	return o.Ordinal != 0 && o.Ordinal < l.Ordinal || rivals(offered, last)
}

// rivals reports whether two goals belong to apps that were created in different regions.
//
// For example, during a partition A is created in region us and B in region ap. An app that has moved from us to ap is
// not its own rival, because its first home is still us.
func rivals(a, b *starling.Goal) bool {
	return a.FirstHome() != "" && b.FirstHome() != "" && a.FirstHome() != b.FirstHome()
}

// unknownToWipe reports whether the machine's app was created on the other side of a partition from the last deletion
// of data, which therefore did not include it. IDs sort by creation.
//
//   - us wipes A at 1.5, while the machine runs ap's rival B at 1.2. Each home counted its own generations in epoch 1,
//     so 1.2 does not precede the wipe. In any epoch, a rival that was created after A is unknown too.
//   - Another region takes A over and wipes it at 65.4. The partitioned home has meanwhile deleted A and created B,
//     which the machine runs at 1.9. That generation is lower, but B's ID is above A's. If A has no ID, a deletion in
//     B's own lineage shows that B is the later app.
func unknownToWipe(offered, last *starling.Goal) bool {
	o, l := offered.Lineage, last.Lineage
	if rivals(offered, last) {
		return o.Wiped.Epoch == last.Generation.Epoch || l.AppID > o.WipedID
	}
	createdLater := l.AppID > o.WipedID && (o.WipedID != "" || !l.Deleted.IsZero())
	return createdLater && o.Wiped.Epoch > last.Generation.Epoch
}

// dropped reports whether a goal belongs to the app that was deleted in favor of the lineage's app.
//
// For example, A of region us and B of region ap share a name, and B is deleted. A's goal then has the DroppedHome ap,
// which matches B's goals. It does not match those of C, a third rival from eu, so wiping B does not wipe C.
func dropped(g *starling.Goal, lineage starling.Lineage) bool {
	rivalDropped := lineage.DroppedHome != "" && lineage.DroppedHome != lineage.FirstHome
	return rivalDropped && g.Generation.Epoch == 1 && g.FirstHome() == lineage.DroppedHome
}

// Obsolete reports whether a restore offers again a deletion that preceded the app which the machine has now.
//
// For example, A is deleted at 1.3, a snapshot is taken, and B is created. The restore offers A's deletion under a higher
// generation. A machine that runs B finds 1.3 in B's own lineage, and ignores the offer.
func Obsolete(offered, last *starling.Goal) bool {
	suspendedDeletion := offered.Deleted && !offered.Stage.AtLeast(starling.StageActivate)
	if !suspendedDeletion || last == nil || last.Deleted {
		return false
	}
	return !offered.Lineage.Deleted.IsZero() && offered.Lineage.Deleted.Compare(last.Lineage.Deleted) <= 0
}

// deletion returns the goal that deletes the machine's app. That is the offered goal if it is a deletion itself.
//
// If B is offered at 1.7, the result is the last possible revision of 1.6. It supersedes the goals before 1.7, and B's
// goal supersedes it in turn.
func deletion(offered *starling.Goal, wipe bool) *starling.Goal {
	if offered.Deleted {
		g := *offered
		g.Wipe = wipe
		return &g
	}
	return &starling.Goal{
		App: offered.App, Home: offered.Home, Generation: offered.Generation.Prev(), Revision: math.MaxUint32,
		Deploy: starling.DeploySpec{Targets: starling.StoppedTargets}, Stage: starling.StageActivate, Cutoff: starling.CutoffAll,
		Kind: starling.KindRevert, Priority: starling.MaxPriority, Deleted: true, Wipe: wipe,
	}
}
