package raftfsm

import (
	"testing"
	"time"
)

func TestRemovalAppliesOnlyToTheRemovedState(t *testing.T) {
	d := newDriver(t)
	d.must(d.cmd(TypeRegionUpsert, RegionUpsert{Region: Region{Name: "west"}}))
	if _, ok := d.fsm.View().RegionRemoval("west"); ok || d.fsm.View().RemovedBy(RegionRemoval{}) {
		t.Error("there is a removal before the command")
	}
	d.must(d.cmd(TypeRegionRemove, RegionRemove{Name: "west"}))
	d.must(d.cmd(TypeRegionUpsert, RegionUpsert{Region: Region{Name: "west"}, Introduced: true}))
	removal, ok := readBackup(t, snapshotOf(t, d.fsm)).RegionRemoval("west")
	if !ok || !d.fsm.View().RemovedBy(removal) {
		t.Errorf("%+v does not apply to a state from before it", removal)
	}

	founded, err := EmptyAfter("west", 100, removal.At.Add(-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	later := newDriver(t)
	later.clock = removal.At.Add(time.Minute)
	later.must(later.cmd(TypeRegionUpsert, RegionUpsert{Region: Region{Name: "west"}}))
	for name, v := range map[string]View{"founded again with a slow clock": founded, "empty": New("west").View(), "about to be restored": later.fsm.View()} {
		if v.RemovedBy(removal) {
			t.Errorf("the removal applies to a state that is %s", name)
		}
	}
}
