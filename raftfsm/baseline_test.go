package raftfsm

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (d *driver) recordDefaults() {
	d.t.Helper()
	d.do(TypeRegionUpsert, RegionUpsert{Region: Region{Name: "east", Defaults: starling.DefaultsStopFirst}})
}

func TestWhichGoalsHaveABaseline(t *testing.T) {
	w := playUnfinished(t, "v1 capped v2:fetching")
	for name, c := range map[string]struct {
		change func(*starling.Goal)
		want   bool
	}{
		"under way":               {func(*starling.Goal) {}, true},
		"after an unsettled goal": {func(g *starling.Goal) { g.FollowsRelease = false }, false},
		"an upgrade":              {func(g *starling.Goal) { g.Deploy.Upgrade = true }, false},
		"complete":                {func(g *starling.Goal) { g.Stage, g.Cutoff = starling.StageActivate, starling.CutoffAll }, false},
		"complete, held here": {func(g *starling.Goal) {
			g.Stage, g.Cutoff, g.Held = starling.StageActivate, starling.CutoffAll, []string{"east"}
		}, true},
		"complete, held elsewhere": {func(g *starling.Goal) {
			g.Stage, g.Cutoff, g.Held = starling.StageActivate, starling.CutoffAll, []string{"west"}
		}, false},
	} {
		g := *goalOf(t, w.driver, "web")
		c.change(&g)
		b := new(FeedGoalCache).Next(w.fsm.View(), []*starling.Goal{&g})[0].Baseline
		wantEqual(t, name, b != nil, c.want)
		wantEqual(t, name+": the stored goal's baseline", g.Baseline, nil)
		if b != nil && (b.Deployment != "d1" || b.Artifact != digestOf("v1") || b.Origin != "east" || b.Deploy.Strategy.MaxUnavailable != "2") {
			t.Errorf("%s: %+v", name, b)
		}
	}
}

func TestFeedGoalCacheConvertsOnlyChangedGoals(t *testing.T) {
	d := newDriver(t)
	goals := map[string]*starling.Goal{}
	for _, app := range []string{"a", "b", "c", "d"} {
		d.do(TypeAppApply, AppApply{App: starling.App{Name: app}})
		goals[app+"1"], goals[app+"2"] = &starling.Goal{App: app, Revision: 1}, &starling.Goal{App: app, Revision: 2}
	}
	d.recordDefaults() // so that every conversion makes a copy
	var (
		cache FeedGoalCache
		last  []*starling.Goal
	)
	for _, c := range []struct{ goals, reused []string }{
		{[]string{"b1", "c1"}, nil},
		{[]string{"b1", "c1"}, []string{"b1", "c1"}},
		{[]string{"a1", "b1", "c1", "d1"}, []string{"b1", "c1"}},
		{[]string{"a1", "b2", "c1", "d2"}, []string{"a1", "c1"}},
		{[]string{"c1", "d2"}, []string{"c1", "d2"}},
		{nil, nil},
		{[]string{"c1"}, nil},
	} {
		var stored []*starling.Goal
		for _, name := range c.goals {
			stored = append(stored, goals[name])
		}
		next := cache.Next(d.fsm.View(), stored)
		for i, name := range c.goals {
			want := *goals[name]
			want.Deploy.RecordedDefaults = starling.DefaultsStopFirst
			wantEqual(t, name, *next[i], want)
			wantEqual(t, name+" is reused", slices.Contains(last, next[i]), slices.Contains(c.reused, name))
		}
		last = next
	}
}

func TestFeedGoalCacheFollowsDefaultsAndReleases(t *testing.T) {
	d := withWeb(t)
	var cache FeedGoalCache
	goals := []*starling.Goal{{App: "web"}}
	wantEqual(t, "no defaults", cache.Next(d.fsm.View(), goals)[0].Deploy.RecordedDefaults, 0)
	d.recordDefaults()
	wantEqual(t, "recorded defaults", cache.Next(d.fsm.View(), goals)[0].Deploy.RecordedDefaults, starling.DefaultsStopFirst)

	goals = []*starling.Goal{{App: "web", FollowsRelease: true, Previous: digestOf("r1")}} // mirrored before its release
	wantEqual(t, "baseline without the release", cache.Next(d.fsm.View(), goals)[0].Baseline, nil)
	d.release("web", "r1", starling.PhaseSucceeded)
	if b := cache.Next(d.fsm.View(), goals)[0].Baseline; b == nil || b.Deployment != "r1" {
		t.Errorf("baseline with the release: %+v", b)
	}
}

func TestGoalsWithoutDefaultsGetThoseOfTheirApp(t *testing.T) {
	d := newDriver(t)
	wantEqual(t, "no apps lack defaults", d.fsm.View().LacksDefaults(), false)
	d.do(TypeAppApply, AppApply{App: starling.App{Name: "gone"}})
	d.do(TypeSubmit, Submit{ID: "del", App: "gone", Order: starling.OrderDelete})
	d.do(TypeAppApply, AppApply{App: starling.App{Name: "web"}})
	wantEqual(t, "an old app lacks defaults", d.fsm.View().LacksDefaults(), true)
	d.recordDefaults()
	wantEqual(t, "a marked and a deleted app lack defaults", d.fsm.View().LacksDefaults(), false)

	goals := []*starling.Goal{{App: "web"}, {App: "web", Deploy: starling.DeploySpec{RecordedDefaults: 2}}, {App: "unknown"}}
	got := d.fsm.View().WithRecordedDefaults(goals)
	wantEqual(t, "without its own", got[0].Deploy.RecordedDefaults, 1)
	if got[1] != goals[1] || got[2] != goals[2] || goals[0].Deploy.RecordedDefaults != 0 {
		t.Errorf("%+v became %+v", goals, got)
	}
}

func TestGoalFollowsAReleaseOnlyIfAllMachinesWereToRunIt(t *testing.T) {
	for story, want := range map[string]bool{
		"v1":         true,
		"v1 restart": true,
		"v1!":        true, // they run nothing
		"v1?":        false,
		"v1 v2?":     false,
		"v1 waves no-revert restart:canary abort": false,
	} {
		wantEqual(t, story, goalOf(t, playUnfinished(t, story+" v3:fetching").driver, "web").FollowsRelease, want)
	}
}
