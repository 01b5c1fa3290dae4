package appstate

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDeletionRemovesOnlyTheDataThatWasDeleted(t *testing.T) {
	at := func(sequence uint64) starling.Generation { return starling.Generation{Epoch: 1, Sequence: sequence} }
	goal := func(sequence uint64, lineage starling.Lineage) *starling.Goal {
		return &starling.Goal{Generation: at(sequence), Stage: starling.StageActivate, Lineage: lineage}
	}
	none, twice := starling.Lineage{}, starling.Lineage{Wiped: at(3), Deleted: at(6)}
	won := starling.Lineage{AppID: "a", FirstHome: "us", DroppedHome: "ap", DroppedData: true}
	renumbered := goal(9, starling.Lineage{Wiped: at(3), Deleted: at(3)})
	renumbered.Deleted, renumbered.Wipe = true, true
	for name, c := range map[string]struct {
		offered, last  *starling.Goal
		dataSince      starling.Generation
		deletes, wipes bool
	}{
		"missed both deletions":                {offered: goal(7, twice), last: goal(2, none), deletes: true, wipes: true},
		"missed the one that keeps data":       {offered: goal(7, twice), last: goal(4, none), deletes: true},
		"missed a rival's deletion":            {offered: goal(7, won), last: goal(2, starling.Lineage{AppID: "b", FirstHome: "ap"}), deletes: true, wipes: true},
		"runs a third rival":                   {offered: goal(7, won), last: goal(2, starling.Lineage{AppID: "c", FirstHome: "eu"}), deletes: true},
		"runs the remaining app":               {offered: goal(7, won), last: goal(2, won)},
		"runs the new app":                     {offered: goal(8, twice), last: goal(7, none)},
		"has lost its record":                  {offered: goal(7, twice)},
		"has data from before the wipe":        {offered: goal(7, twice), dataSince: at(2), deletes: true, wipes: true},
		"has data from after the wipe":         {offered: goal(7, twice), dataSince: at(6)},
		"a takeover missed the next app":       {offered: renumbered, last: goal(4, none), deletes: true},
		"runs another region's app":            {offered: goal(7, starling.Lineage{AppID: "a"}), last: goal(2, starling.Lineage{AppID: "b"}), deletes: true},
		"an earlier app without an ID returns": {offered: goal(7, starling.Lineage{Ordinal: 1}), last: goal(2, starling.Lineage{AppID: "b", Ordinal: 9}), deletes: true},
		"a restore has dropped only the ID":    {offered: goal(7, starling.Lineage{Ordinal: 9}), last: goal(2, starling.Lineage{AppID: "b", Ordinal: 9})},
		"a rival without an ID has won":        {offered: goal(7, starling.Lineage{FirstHome: "us"}), last: goal(2, starling.Lineage{AppID: "b", FirstHome: "ap"}), deletes: true},
		"an older server dropped the ID":       {offered: goal(7, none), last: goal(2, starling.Lineage{AppID: "b"})},
		"gets an outdated goal of the app":     {offered: goal(2, starling.Lineage{AppID: "a"}), last: goal(7, starling.Lineage{AppID: "b"})},
	} {
		if g := Deletion(c.offered, c.last, c.dataSince); (g != nil) != c.deletes || g != nil && (!g.Deleted || g.Wipe != c.wipes) {
			t.Errorf("%s: got %+v", name, g)
		}
	}
}

func TestRestoredDeletionIsObsoleteOnlyForALaterApp(t *testing.T) {
	deleted := starling.Generation{Epoch: 1, Sequence: 3}
	restored := &starling.Goal{Deleted: true, Stage: starling.StageFetch, Lineage: starling.Lineage{AppID: "a", Deleted: deleted}}
	if !Obsolete(restored, &starling.Goal{Lineage: starling.Lineage{AppID: "b", Deleted: deleted}}) {
		t.Error("the later app would take the deleted one's identity, and restart when its own goal returns")
	}
	if Obsolete(restored, &starling.Goal{Lineage: starling.Lineage{AppID: "a"}}) || Obsolete(restored, nil) {
		t.Error("a machine without a later app ignores the deletion")
	}
}

func TestDeletionAfterATakeoverKeepsTheDataOfALaterApp(t *testing.T) {
	at := starling.Generation{Epoch: 65, Sequence: 4}
	offered := &starling.Goal{
		Generation: at, Deleted: true, Wipe: true, Stage: starling.StageActivate, Lineage: starling.Lineage{AppID: "a-2", Deleted: at, Wiped: at, WipedID: "a-2"},
	}
	for id, wipes := range map[string]bool{"a-1": true, "a-2": true, "a-3": false} {
		last := &starling.Goal{Generation: starling.Generation{Epoch: 1, Sequence: 9}, Lineage: starling.Lineage{AppID: id}}
		if g := Deletion(offered, last, starling.Generation{}); g == nil || g.Wipe != wipes || (g.Lineage.SetAside == id) == wipes {
			t.Errorf("%s: got %+v", id, g)
		}
	}
}

func TestDeletionWithoutALineageIsAnOrdinaryGoal(t *testing.T) {
	last := &starling.Goal{Generation: starling.Generation{Epoch: 1, Sequence: 1}}
	offered := &starling.Goal{Generation: starling.Generation{Epoch: 1, Sequence: 2}, Deleted: true, Wipe: true, Stage: starling.StageActivate}
	if got := Deletion(offered, last, starling.Generation{}); got != nil {
		t.Errorf("it is preceded by %+v", got)
	}
}
