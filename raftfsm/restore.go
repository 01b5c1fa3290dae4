package raftfsm

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// IndexStep is how far above everything known a restored state goes on. What was lost
// had used indexes that others remember: other regions' cursors, lease tokens, event
// IDs, machines' generations. No cluster writes so many entries between two snapshots.
const IndexStep = 1 << 32

// Inspect reads a snapshot to its end and tells what is in it. ErrCorrupt: it is cut
// off, changed, or no snapshot.
func Inspect(rd io.Reader) (starling.SnapshotInfo, error) {
	b, err := ReadBackup(rd, "")
	if err != nil {
		return starling.SnapshotInfo{}, err
	}
	return b.Summary()
}

// Backup is the state in a snapshot file. It can be restored once.
type Backup struct{ View }

// ReadBackup reads a snapshot of a region, or with "" of any. ErrCorrupt: it is damaged. ErrConflict: it is another region's.
func ReadBackup(rd io.Reader, region string) (Backup, error) {
	db, m, region, err := readSnapshot(rd, region)
	if err != nil {
		return Backup{}, fmt.Errorf("snapshot: %w", err)
	}
	return Backup{View{reader: reader{txn: db.read(), region: region}, meta: m}}, nil
}

// Summary tells what a snapshot of this state would hold.
func (v View) Summary() (starling.SnapshotInfo, error) {
	info := starling.SnapshotInfo{Region: v.region, Index: v.meta.Index, At: v.meta.Clock, Records: map[string]int{}}
	for _, table := range stored() {
		n := 0
		for range v.txn.scan(table, byID, nil) {
			n++
		}
		if n > 0 {
			info.Records[table] = n
		}
	}
	info.Active = len(v.Active())
	return info, nil
}

// Restored reads a snapshot of v's region and returns the state with which the region may
// go on at time at, in place of v. It is what the snapshot says, but for this:
//
//   - v's machines and revocations stay, as do apps that the snapshot lacks or would stop;
//   - its index is at least IndexStep above both, so that what others remember is older;
//   - deployments under way end as failed, since nobody knows what became of them;
//   - each goal gets a generation above all that machines may have seen, so that they
//     turn to what it names, and so will the goals of apps that the snapshot lacks;
//   - cells count as changed, so that their machines see who belongs to them now;
//   - what may have been changed since counts as changed, so that other regions get it.
//
// Epochs stay: they grow when a home moves, and only then. All this is in the snapshot before
// Raft sees it, rather than in a command after it, so at no moment does a goal go backwards.
func (v View) Restored(rd io.Reader, at time.Time, actor string) (View, error) {
	b, err := ReadBackup(rd, v.region)
	if err != nil {
		return View{}, err
	}
	next, _, err := v.Restore(b, at, actor)
	return next, err
}

// Restore is Restored for a snapshot that has been read. It also lists what is lost, reverted and kept.
func (v View) Restore(b Backup, at time.Time, actor string) (View, []starling.RestoreChange, error) {
	diff := restoreDiff{live: v, backup: b.View, inPlace: !v.StartedAfter(b)}
	next, err := v.goOn(b, at, actor, func(t *tx) {
		t.meta.Level = max(t.meta.Level, v.meta.Level) // kept records may need it
		if diff.inPlace {
			t.meta.Gap = v.meta.Gap
		}
		t.suspendStops(v)
		t.rememberRemovals(v.meta.Removed...)
		if len(v.meta.FormerNames) > 0 { // they are newer than the backup's
			t.meta.FormerNames = v.meta.FormerNames
		}
		t.keepMachines(b.View, v, diff.inPlace)
		t.keepRevocations(v)
		t.keepDrainingWorkers(v)
		if v.continues(b.View) {
			t.revokePruned(b.View, v)
		}
		if b.meta.Clock.Before(v.meta.Gap.To) { // v's drains may come from an earlier restore
			t.repeatUndrains()
		}
		t.keepCopies(v, diff.inPlace)
		diff.keptApps = t.keepApps(v)
		t.undoFirstGoals(v)
		t.rememberUndoneOf(v)
		t.meta.Feed = feedChanges{}
	})
	if err != nil {
		return View{}, nil, err
	}
	diff.next = next
	return next, diff.changes(), nil
}

// Recovered returns the state with which the region may go on when v is what is left of
// it, and what v lacks is lost: v as if it were restored, and once more recovered.
func (v View) Recovered(at time.Time, actor string) (View, error) {
	var b bytes.Buffer
	if err := v.WriteSnapshot(&b); err != nil {
		return View{}, fmt.Errorf("recover: %w", err)
	}
	backup, err := ReadBackup(&b, v.region)
	if err != nil {
		return View{}, fmt.Errorf("recover: %w", err)
	}
	next, err := v.goOn(backup, at, actor, func(t *tx) { t.meta.Recovered++ })
	if err != nil {
		return View{}, err
	}
	return next.WithTrailOf(New(v.region).View(), starling.AuditEntry{At: at, Action: "region.recover", Actor: actor})
}

// Recoveries counts how often the region went on without most of its servers. Servers
// that know of fewer were left behind.
func (v View) Recoveries() int { return v.meta.Recovered }

// goOn makes a backup the successor of v. adjust runs once the backup's unfinished deployments have ended.
func (v View) goOn(b Backup, at time.Time, actor string, adjust func(*tx)) (View, error) {
	db, m := b.txn.db, b.meta
	t := begin(db, v.region, defaultLimits(), max(m.Index, v.meta.Index)+IndexStep)
	defer t.txn.abort()
	if t.at = at.UTC(); t.at.After(t.meta.Clock) {
		t.meta.Clock = t.at
	}
	t.now, t.actor, t.meta.Recovered = t.meta.Clock, actor, v.meta.Recovered
	t.meta.Gap = period{m.Clock, t.now}
	t.meta.Store = StoreFence{}
	if err := t.failActive(m.Clock); err != nil {
		return View{}, fmt.Errorf("restore: %w", err)
	}
	adjust(t)
	if err := t.resume(m.Clock, v); err != nil {
		return View{}, fmt.Errorf("restore: %w", err)
	}
	if err := t.commit(); err != nil {
		return View{}, fmt.Errorf("restore: %w", err)
	}
	return View{reader: reader{txn: db.read(), region: v.region}, meta: t.meta}, nil
}

// resume makes a state of the past, as of taken, one to go on with in place of another.
func (t *tx) resume(taken time.Time, replaced View) error {
	floor := roundAbove(t.index)
	if err := t.failActive(taken); err != nil { // those of kept apps
		return err
	}
	for _, g := range own[starling.Goal](t, tableGoals) {
		next := *g.rec
		if a, ok := find(get[starling.App](t.reader, tableApps, byID, strKey(next.App))); ok {
			setOrdinal(&next, a)
		}
		number := next.Generation.Number()
		if later, ok := replaced.Goal(next.App); ok && later.Generation.Number() > number {
			number = later.Generation.Number() + 1 // what people have seen names nothing else
		}
		next.Generation.Sequence, next.Revision = max(floor, roundAbove(next.Generation.Sequence))+number, 1
		t.step()
		put(t, tableGoals, g, &row[starling.Goal]{rec: &next, mod: t.index, seq: g.seq})
	}
	for _, a := range own[starling.App](t, tableApps) {
		put(t, tableApps, a, &row[starling.App]{rec: a.rec, mod: t.step(), seq: a.seq})
		t.retryMissedHooks(a.rec.Name) // the cause of a failure may be gone
	}
	for _, o := range own[starling.SignOut](t, tableSignOuts) {
		put(t, tableSignOuts, o, &row[starling.SignOut]{rec: o.rec, mod: t.step()})
	}
	for _, k := range own[starling.Token](t, tableTokens) {
		put(t, tableTokens, k, &row[starling.Token]{rec: k.rec, mod: t.step(), seq: k.seq})
	}
	for _, s := range own[starling.Secret](t, tableSecrets) {
		put(t, tableSecrets, s, &row[starling.Secret]{rec: s.rec, mod: t.step()})
	}
	t.renewCells()
	t.index = max(t.step(), floor) // new apps count from it
	t.meta.Floor = t.index
	return t.err
}

// failActive ends this region's unfinished deployments.
func (t *tx) failActive(taken time.Time) error {
	reason := fmt.Sprintf("the region went on from its state of %s: submit again what is still wanted", taken.UTC().Format(time.RFC3339))
	for _, d := range collect(scan[starling.Deployment](t.reader, tableDeployments, byActive, newKey().byte(place(1)))) {
		t.step()
		ended := *d.rec
		end := t.end
		if t.revertStops(d.rec) || d.rec.Order == starling.OrderCatchUp { // the leader starts a catch-up again
			end = t.become
		}
		if err := end(&ended, starling.PhaseFailed, reason); err != nil {
			return err
		}
		t.putDeployment(d, &ended)
	}
	return nil
}

// roundAbove returns the first multiple of IndexStep above n. Sequences that go on from there keep their Generation.Number.
func roundAbove(n uint64) uint64 { return (n/IndexStep + 1) * IndexStep }

// step goes on to the next index and returns it. Each record gets its own, so that
// other regions can take them in batches.
func (t *tx) step() uint64 {
	t.index++
	t.n = 0
	return t.index
}

// own returns the rows of a table that are homed here.
func own[T any](t *tx, table string) []*row[T] {
	return collect(scan[T](t.reader, table, byMod, nil))
}

// collect reads a scan to its end before its table changes.
func collect[T any](seq func(func(*row[T]) bool)) []*row[T] {
	var out []*row[T]
	for r := range seq {
		out = append(out, r)
	}
	return out
}
