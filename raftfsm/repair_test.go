package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARepairTakesOnlyRecordsOfOneApp(t *testing.T) {
	type records = starling.AppRecords
	web := *mirroredApp(starling.App{})
	for name, c := range map[string]struct {
		records records
		taken   bool
	}{
		"an app alone":          {records{App: web}, true},
		"with its records":      {records{App: web, Goal: &starling.Goal{App: "web"}, Releases: []*starling.Release{{App: "web"}}, Secrets: []*starling.Secret{{App: "web"}}}, true},
		"an invalid name":       {records{App: starling.App{Name: "no name", Home: "west"}}, false},
		"another app's goal":    {records{App: web, Goal: &starling.Goal{App: "api"}}, false},
		"another app's release": {records{App: web, Releases: []*starling.Release{{App: "api"}}}, false},
		"another app's secret":  {records{App: web, Secrets: []*starling.Secret{{App: "api"}}}, false},
		"a null release":        {records{App: web, Releases: []*starling.Release{nil}}, false},
		"a null secret":         {records{App: web, Secrets: []*starling.Secret{nil}}, false},
	} {
		_, taken := New("east").View().Repairs(starling.Differences{Region: "west", Apps: []records{c.records}})
		wantEqual(t, name, taken, c.taken)
	}
}
