package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEditionsFollowTheirOwnTables(t *testing.T) {
	editions := func(v View) map[string]Edition {
		return map[string]Edition{"all": v.Edition(), "apps": v.AppsEdition(), "goals": v.GoalsEdition(), "machine goals": v.MachineGoalsEdition()}
	}
	for name, c := range map[string]struct {
		change  func(*tx)
		changed map[string]bool
	}{
		"an app": {
			func(t *tx) { put(t, tableApps, nil, &row[starling.App]{rec: &starling.App{Name: "a"}}) },
			map[string]bool{"apps": true, "machine goals": true},
		},
		"a goal": {
			func(t *tx) { put(t, tableGoals, nil, &row[starling.Goal]{rec: &starling.Goal{App: "a"}}) },
			map[string]bool{"all": true, "goals": true, "machine goals": true},
		},
		"a release": {
			func(t *tx) { put(t, tableReleases, nil, &row[starling.Release]{rec: &starling.Release{App: "a"}}) },
			map[string]bool{"all": true, "machine goals": true},
		},
		"an artifact": {
			func(t *tx) { put(t, tableArtifacts, nil, &row[starling.Artifact]{rec: &starling.Artifact{}}) },
			map[string]bool{"all": true},
		},
	} {
		d := newDriver(t)
		before := editions(d.fsm.View())
		d.edit(c.change)
		for kind, edition := range editions(d.fsm.View()) {
			wantEqual(t, name+" changes the edition of "+kind, edition != before[kind], c.changed[kind])
		}
	}
}

func TestListsOfAppsOmitDeletedOnes(t *testing.T) {
	d := newDriver(t)
	d.edit(func(t *tx) {
		for _, app := range []*starling.App{
			{Name: "shop-prod", Environment: &starling.Environment{Family: "shop", Order: 2}},
			{Name: "shop-test", Environment: &starling.Environment{Family: "shop", Order: 1}},
			{Name: "shop-gone", Environment: &starling.Environment{Family: "shop", Order: 3}, Deleted: true},
			{Name: "shops-prod", Environment: &starling.Environment{Family: "shops", Order: 1}},
			{Name: "shop"},
		} {
			put(t, tableApps, nil, &row[starling.App]{rec: app})
		}
	})
	v := d.fsm.View()
	wantEqual(t, "apps", appNames(v.Apps()), "shop shop-prod shop-test shops-prod")
	wantEqual(t, "family", appNames(v.Family("shop")), "shop-test shop-prod")
	wantEqual(t, "records", v.CountApps(), 5)
}
