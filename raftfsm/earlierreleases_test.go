package raftfsm

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAGoalNamesTheReleasesOfWhichVisitorsMayHavePages(t *testing.T) {
	goal := func(artifact byte, changes ...func(*starling.Goal)) *starling.Goal {
		g := &starling.Goal{Artifact: starling.Digest{artifact}, Stage: starling.StageActivate, Earlier: []starling.Digest{{2}, {1}}}
		g.Deploy = starling.DeploySpec{Run: []string{"./web"}, Keep: 3, Assets: map[string]string{"/assets": "dist"}}
		for _, change := range changes {
			change(g)
		}
		return g
	}
	withoutAssets := func(g *starling.Goal) { g.Deploy.Assets = nil }
	for name, c := range map[string]struct {
		old, next *starling.Goal
		want      []starling.Digest
	}{
		"a deployment":                      {goal(3), goal(4), []starling.Digest{{3}, {2}}},
		"a revert or rollback":              {goal(3), goal(2), []starling.Digest{{3}, {1}}},
		"a revert of an unseen release":     {goal(3), goal(2, func(g *starling.Goal) { g.Unseen = starling.Digest{3} }), []starling.Digest{{1}}},
		"a new app of the same name":        {goal(3, func(g *starling.Goal) { g.Deleted = true }), goal(4), nil},
		"a restart":                         {goal(3), goal(3), []starling.Digest{{2}, {1}}},
		"a revert before any wave":          {goal(3, func(g *starling.Goal) { g.Stage = starling.StageFetch }), goal(2), []starling.Digest{{1}}},
		"after a goal to run none":          {goal(0), goal(4), []starling.Digest{{2}, {1}}},
		"a revert after a goal to run none": {goal(0), goal(4, func(g *starling.Goal) { g.Unseen = starling.Digest{3} }), []starling.Digest{{2}, {1}}},
		"keep is zero":                      {goal(3), goal(4, func(g *starling.Goal) { g.Deploy.Keep = 0 }), nil},
		"keep is one":                       {goal(3), goal(4, func(g *starling.Goal) { g.Deploy.Keep = 1 }), nil},
		"an app without assets":             {goal(3, withoutAssets), goal(4, withoutAssets), nil},
		"the folder becomes public":         {goal(3, withoutAssets), goal(4), nil},
		"a withdrawal is removed":           {goal(3, func(g *starling.Goal) { g.Deploy.WithdrawAssets = []string{"/assets/a.js"} }), goal(4), nil},
		"the server hid files":              {goal(3, func(g *starling.Goal) { g.Deploy.Run = []string{"./web", "--hide", "csv"} }), goal(4), nil},
	} {
		if got := earlierReleases(c.old, c.next); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	for name, c := range map[string]struct {
		d    starling.Deployment
		seen bool
	}{
		"its canary could not start":         {starling.Deployment{Machines: starling.Counts{Failed: 1}}, false},
		"its canary has failed its visitors": {starling.Deployment{Machines: starling.Counts{Healthy: 1}}, true},
		"one of two canaries has started":    {starling.Deployment{Machines: starling.Counts{Healthy: 1, Failed: 1}}, true},
		"it is cancelled during a switch":    {starling.Deployment{}, true},
		"it crashes in a later wave":         {starling.Deployment{Wave: 1, Machines: starling.Counts{Failed: 2}}, true},
	} {
		if neverStarted(&c.d) == c.seen {
			t.Errorf("%s: want seen = %t", name, c.seen)
		}
	}
}
