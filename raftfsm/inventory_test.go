package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARegionOffersItsCopyOfWhatAHomeHasLost(t *testing.T) {
	type app = starling.App
	type summary = starling.AppSummary
	same, earlier := starling.AppIdentity{ID: "same"}, starling.AppIdentity{ID: "earlier"}
	for name, c := range map[string]struct {
		copied   app    // with the ID "same", at revision 10
		goalHome string // of the copy's goal; "": it has none
		home     summary
		offered  bool
	}{
		"an earlier revision":           {home: summary{Home: "west", Epoch: 1, Revision: 5, Identity: same}},
		"an earlier epoch":              {copied: app{Epoch: 2}, home: summary{Home: "west", Epoch: 1, Identity: same}, offered: true},
		"an earlier app":                {home: summary{Home: "west", Epoch: 1, Revision: 9, Identity: earlier}, offered: true},
		"a tombstone without an ID":     {home: summary{Home: "west", Epoch: 1, Revision: 9, Deleted: true}, offered: true},
		"another app that is as recent": {home: summary{Home: "west", Epoch: 1, Revision: 10, Identity: earlier}},
		"another app in a later epoch":  {home: summary{Home: "west", Epoch: 2, Identity: earlier}},
		"another app of another home":   {home: summary{Home: "north", Epoch: 1, Identity: earlier}},
		"the copy is deleted":           {copied: app{Deleted: true}, home: summary{Home: "west", Epoch: 1, Identity: earlier}},
		"a stub":                        {home: summary{Home: "west", Epoch: 1, Identity: same, Stub: true}, offered: true},
		"a stub in a later epoch":       {home: summary{Home: "west", Epoch: 2, Identity: same, Stub: true}},
		"two stubs":                     {copied: app{Stub: true}, home: summary{Home: "west", Epoch: 1, Identity: earlier, Stub: true}},
		"a goal":                        {goalHome: "west", home: summary{Home: "west", Epoch: 1, Identity: same, HasGoal: true}},
		"no goal":                       {goalHome: "west", home: summary{Home: "west", Epoch: 1, Identity: same}, offered: true},
		"no goal in a later epoch":      {goalHome: "west", home: summary{Home: "west", Epoch: 2, Identity: same}},
		"the goal is a third region's":  {goalHome: "north", home: summary{Home: "west", Epoch: 1, Identity: same}},
		"so is the home's record":       {goalHome: "north", home: summary{Home: "north", Epoch: 1, Identity: same}},
	} {
		d := newDriver(t)
		if c.goalHome != "" {
			d.mirrorNext(c.goalHome, starling.Mirror{Goals: []*starling.Goal{mirroredGoal(c.goalHome, starling.Generation{Epoch: 1, Sequence: 1})}})
		}
		c.copied.ID, c.copied.Revision = "same", 10
		v := d.mirrorNext("west", starling.Mirror{Apps: []*app{mirroredApp(c.copied)}})
		diff, err := v.Differences("west", &starling.Inventory{Apps: map[string]summary{"web": c.home}})
		wantError(t, name, err, nil)
		wantEqual(t, name, len(diff.Apps) == 1, c.offered)
	}
}
