package raftfsm

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStoreFenceSurvivesSnapshotsButNotRestores(t *testing.T) {
	db := New("main").View().txn.db
	tx, first := begin(db, "main", defaultLimits(), 1), StoreFence{Directory: "d/", Sequence: 1}
	for _, want := range []error{nil, starling.ErrConflict} {
		if _, err := tx.storeAdvance(&StoreAdvance{To: first}); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	var file bytes.Buffer
	if err := errors.Join(tx.commit(), View{txn: db.read(), region: "main", meta: tx.meta}.WriteSnapshot(&file)); err != nil {
		t.Fatal(err)
	}
	b, err := ReadBackup(&file, "main")
	if err != nil || b.StoreFence() != first {
		t.Fatalf("in the snapshot: %+v, %v", b.StoreFence(), err)
	}
	if v, _, err := b.Refound(time.Unix(refoundEpoch, 0), "test", 0); err != nil || v.StoreFence() != (StoreFence{}) {
		t.Errorf("after a restore: %+v, %v", v.StoreFence(), err)
	}
}

func TestARestoreNeedsWhatRunsAfterItAndTheRollbackTarget(t *testing.T) {
	need := func(id string, number uint64, rollback bool) RestoreNeed {
		return RestoreNeed{App: "a", Release: number, Artifact: digestOf(id), Rollback: rollback}
	}
	firstTwo := []RestoreNeed{need("r2", 2, false), need("r1", 1, true)}
	staged := func(d *driver) { d.stage("next") }
	rolling := func(d *driver) { d.release("a", "next", starling.PhaseRollingOut) }
	failed := func(d *driver) { d.stage("next"); d.do(TypeFinish, Finish{ID: "next", Phase: starling.PhaseFailed}) }
	for name, c := range map[string]struct {
		releases   []string
		autoRevert bool
		then       func(*driver)
		want       []RestoreNeed
	}{
		"no deployment":                  {},
		"one release":                    {releases: []string{"r1"}, want: []RestoreNeed{need("r1", 1, false)}},
		"two releases":                   {releases: []string{"r1", "r2"}, want: firstTwo},
		"a staged deployment":            {releases: []string{"r1", "r2"}, then: staged, want: firstTwo},
		"a roll-out with auto_revert":    {releases: []string{"r1", "r2"}, autoRevert: true, then: rolling, want: firstTwo},
		"a roll-out without auto_revert": {releases: []string{"r1", "r2"}, then: rolling, want: []RestoreNeed{need("next", 3, false), need("r2", 2, true)}},
		"a staged first deployment":      {then: staged},
		"a failed first deployment":      {then: failed},
	} {
		east, west, _ := released(t, 0)
		east.do(TypeAppApply, AppApply{App: starling.App{Name: "a", Deploy: starling.DeploySpec{Strategy: starling.Strategy{AutoRevert: c.autoRevert}}}})
		for _, id := range c.releases {
			east.release("a", id, starling.PhaseSucceeded)
		}
		if c.then != nil {
			c.then(east)
		}
		east.pull(west)
		wantEqual(t, name, east.fsm.View().RestoreNeeds(), c.want)
		wantEqual(t, name+", in another region", west.fsm.View().RestoreNeeds(), nil)
	}
}

func TestOnlyTheStoreFenceLeavesTheRecordsTheSame(t *testing.T) {
	for name, c := range map[string]struct {
		typ     Type
		payload any
		same    bool
	}{
		"the fence":          {TypeStoreAdvance, StoreAdvance{To: StoreFence{Directory: "d/", Sequence: 1}}, true},
		"a record":           {TypeRegionUpsert, RegionUpsert{Region: Region{Name: "east", Servers: []string{"s:1"}}}, false},
		"a regional setting": {TypeSplitImages, SplitImages{}, false},
	} {
		d := regionsOf(t, "east")["east"]
		before := d.fsm.View()
		d.do(c.typ, c.payload)
		wantEqual(t, name, d.fsm.View().SameRecords(before), c.same)
	}
}
