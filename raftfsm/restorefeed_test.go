package raftfsm

import (
	"bytes"
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// stage takes a deployment of the app "a" to where machines fetch it, and may not run it yet.
func (d *driver) stage(id string) {
	d.t.Helper()
	d.release("a", id, starling.PhaseQueued)
	d.must(d.cmd(TypeStart, Start{ID: id}))
}

func (d *driver) applyWaves(targets string, autoRevert bool) {
	strategy := starling.Strategy{AutoRevert: autoRevert, Waves: []string{"50%", "100%"}}
	d.must(d.cmd(TypeAppApply, AppApply{App: starling.App{Name: "a", Deploy: starling.DeploySpec{Targets: targets, Strategy: strategy}}}))
}

func TestRestoreEndsTheDeploymentsOfAFeed(t *testing.T) {
	released := func(d *driver) { d.applyTargets("a", "role == web"); d.release("a", "a1", starling.PhaseSucceeded) }
	staged := func(d *driver) { d.applyTargets("a", ""); d.stage("a2") }
	halfway := func(targets string, autoRevert bool) func(*driver) {
		return func(d *driver) { d.applyWaves(targets, autoRevert); d.release("a", "a2", starling.PhaseRollingOut) }
	}
	lastWave := func(d *driver) {
		d.must(d.cmd(TypeWave, Wave{ID: "a2", Wave: 1}))
	}
	type steps []func(*driver)
	for name, c := range map[string]struct {
		before, after steps  // the snapshot
		want          string // the release; "": none
		mixed         bool   // only some machines run it
	}{
		"first, staged before":    {before: steps{staged}},
		"first, staged after":     {after: steps{staged}},
		"first, halfway":          {after: steps{halfway("", true)}, want: "a2", mixed: true},
		"first, finished after":   {before: steps{halfway("", true)}, after: steps{lastWave}, want: "a2"},
		"wider, staged before":    {before: steps{released, staged}, want: "a1"},
		"wider, staged after":     {before: steps{released}, after: steps{staged}, want: "a1"},
		"wider, halfway":          {before: steps{released}, after: steps{halfway("", true)}, want: "a2", mixed: true},
		"new app, staged":         {after: steps{released, staged}, want: "a1"},
		"new app, halfway":        {after: steps{released, halfway("role == web", true)}, want: "a1"},
		"new app, no auto_revert": {after: steps{released, halfway("role == web", false)}, want: "a2", mixed: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t)
			d.applyTargets("other", "")
			for _, step := range c.before {
				step(d)
			}
			snapshot := snapshotOf(t, d.fsm)
			for _, step := range c.after {
				step(d)
			}
			fed := goalOf(t, d, "a")
			v := d.restoreListing(t, withFeed(t, snapshot, d.fsm.View().FeedGoals()), New("east").View())
			g := goalOf(t, d, "a")
			rel, ok := v.Release("a")
			switch {
			case !g.Supersedes(fed):
				t.Errorf("machines ignore the goal %+v", g)
			case c.want == "":
				if ok || !g.Artifact.IsZero() || activatedStop(g) {
					t.Errorf("the app has never run, and has the release %+v and the goal %+v", rel, g)
				}
			case !ok || rel.Deployment != c.want || g.Deployment != c.want || !runs(g) || reachedAll(g) == c.mixed:
				t.Errorf("want %s; the release is %+v, and the goal %+v", c.want, rel, g)
			}
			order := Submit{ID: "order", App: "a", Order: starling.OrderRestart}
			if c.want == "" {
				if err := d.attempt(TypeSubmit, order); !errors.Is(err, starling.ErrConflict) {
					t.Errorf("a restart would run what was only staged: %v", err)
				}
				order.Order = starling.OrderDelete
			}
			d.must(d.cmd(TypeSubmit, order))
		})
	}
}

func withFeed(t *testing.T, snapshot []byte, goals []*starling.Goal) []byte {
	t.Helper()
	b, err := readBackup(t, snapshot).ApplyFeed(starling.GoalsIn(goals, "east"), nil, nil)
	var merged bytes.Buffer
	if err == nil {
		err = b.WriteSnapshot(&merged)
	}
	if err != nil {
		t.Fatal(err)
	}
	return merged.Bytes()
}

func TestSecondRestoreAppliesUndrains(t *testing.T) {
	d := newDriver(t)
	d.register("m", "a", "r1", 10)
	d.must(d.cmd(TypeMachineStanding, MachineStanding{Name: "m", Standing: starling.StandingDraining}))
	snapshot := snapshotOf(t, d.fsm)
	first := d.restoreListing(t, snapshot, New("east").View())
	if m, _ := d.restoreListing(t, withFeed(t, snapshot, nil), first).Machine("m"); m.Standing != starling.StandingActive {
		t.Errorf("the machine is %s", m.Standing)
	}
}

func TestRestorePrefersLiveAppsToStubs(t *testing.T) {
	d, fresh := newDriver(t), newDriver(t)
	d.applyTargets("other", "")
	snapshot := snapshotOf(t, d.fsm)
	d.applyTargets("a", "")
	d.release("a", "a1", starling.PhaseSucceeded)
	snapshot = withFeed(t, snapshot, d.fsm.View().Goals())
	for _, live := range []*driver{d, fresh} {
		live.applyTargets("a", "role == web")
		a, _ := live.restoreListing(t, snapshot, live.fsm.View(), "kept app a").App("a")
		if g := goalOf(t, live, "a"); a.Deploy.Targets == "" || !runs(g) {
			t.Errorf("app %+v, goal %+v", a, g)
		}
	}
}

func TestWhichGoalsOfAFeedARestoreAdopts(t *testing.T) {
	fed := starling.Generation{Epoch: 1, Sequence: 50}
	finished := func(d *driver) { d.applyTargets("web", ""); d.release("web", "d", starling.PhaseSucceeded) }
	halfway := func(d *driver) {
		d.do(TypeAppApply, AppApply{App: starling.App{Name: "web", Deploy: starling.DeploySpec{Strategy: starling.Strategy{Waves: []string{"50%", "100%"}}}}})
		d.release("web", "d", starling.PhaseRollingOut)
	}
	unknown := func(d *driver) { d.applyTargets("other", "") }
	foreign := func(d *driver) {
		d.mirrorNext("west", starling.Mirror{Apps: []*starling.App{mirroredApp(starling.App{})}})
	}
	unchanged := func(*starling.Goal) {}
	for name, c := range map[string]struct {
		backup  func(*driver)
		change  func(*starling.Goal) // of deployment d, on all machines
		adopted bool
	}{
		"an unknown app":              {unknown, unchanged, true},
		"an unknown, stopped app":     {unknown, func(g *starling.Goal) { g.Deploy.Targets = starling.StoppedTargets }, false},
		"another region's goal":       {unknown, func(g *starling.Goal) { g.Home = "west" }, false},
		"another region's app":        {foreign, unchanged, false},
		"the same release":            {finished, unchanged, false},
		"a later app":                 {finished, func(g *starling.Goal) { g.Lineage = starling.Lineage{AppID: "later", Deleted: fed} }, true},
		"a later epoch":               {finished, func(g *starling.Goal) { g.Generation.Epoch = 2 }, true},
		"the end of a roll-out":       {halfway, unchanged, true},
		"a later wave of it":          {halfway, func(g *starling.Goal) { g.Cutoff-- }, false},
		"the end of a later roll-out": {halfway, func(g *starling.Goal) { g.Deployment = "later" }, false},
	} {
		d, g := newDriver(t), mirroredGoal("east", fed)
		c.backup(d)
		c.change(g)
		b, err := readBackup(t, snapshotOf(t, d.fsm)).ApplyFeed([]*starling.Goal{g}, nil, nil)
		wantError(t, name, err, nil)
		got, ok := b.Goal("web")
		wantEqual(t, name, ok && got.Generation == g.Generation, c.adopted)
	}
}

func TestWhatAnUnfinishedGoalOfAFeedBecomes(t *testing.T) {
	type outcome struct {
		deployment string
		sequence   uint64
		stage      starling.Stage
	}
	baseline := mirroredGoal("east", starling.Generation{Epoch: 1, Sequence: 40})
	baseline.Deployment, baseline.Deploy.Targets = "earlier", "role == web"
	for name, c := range map[string]struct {
		stage    starling.Stage
		baseline *starling.Goal
		want     outcome
	}{
		"on all machines, it stays":      {starling.StageActivate, baseline, outcome{"d", 50, starling.StageActivate}},
		"staged, it is reverted":         {starling.StageFetch, baseline, outcome{"earlier", 51, starling.StageActivate}},
		"staged first, it runs nothing":  {starling.StageFetch, nil, outcome{"", 51, starling.StageFetch}},
		"likewise with an empty release": {starling.StageFetch, &starling.Goal{App: "web", Home: "east"}, outcome{"", 51, starling.StageFetch}},
	} {
		d, g := newDriver(t), mirroredGoal("east", starling.Generation{Epoch: 1, Sequence: 50})
		g.Stage, g.Baseline, g.Deploy.Targets, g.Deploy.Strategy.AutoRevert = c.stage, c.baseline, "role == web", true
		d.applyTargets("other", "")
		b, err := readBackup(t, snapshotOf(t, d.fsm)).ApplyFeed([]*starling.Goal{g}, nil, nil)
		got, ok := b.Goal("web")
		if err != nil || !ok {
			t.Fatalf("%s: no goal: %v", name, err)
		}
		wantEqual(t, name, outcome{got.Deployment, got.Generation.Sequence, got.Stage}, c.want)
		wantEqual(t, name+": targets", got.Deploy.Targets, "role == web")
	}
}

func TestAnAdoptedGoalRaisesTheLevelToWhatItNeeds(t *testing.T) {
	for stored, want := range map[int]int{FirstLevel: MinLevel, Level: Level} {
		d := newDriver(t)
		d.storedLevel = stored
		d.applyTargets("other", "")
		feed := []*starling.Goal{mirroredGoal("east", starling.Generation{Epoch: 1, Sequence: 1})}
		wantEqual(t, "level", readBackup(t, withFeed(t, snapshotOf(t, d.fsm), feed)).Level(), want)
	}
}
