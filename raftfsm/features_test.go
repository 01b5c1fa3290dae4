package raftfsm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyWhatThePreviousReleaseRefusesRaisesTheLevel(t *testing.T) {
	watch := &starling.TrafficAnalysis{Watch: starling.Duration(time.Minute)}
	for name, c := range map[string]struct {
		recorded starling.Defaults
		traffic  *starling.TrafficAnalysis
		want     int
	}{
		"no watch":                        {4, nil, MinLevel},
		"a watch of a new app":            {5, watch, MinLevel},
		"a watch of an app stored with 4": {4, watch, LevelAnyWatch},
	} {
		app := starling.App{Name: "jobs", Deploy: starling.DeploySpec{Run: []string{"./jobs"}, RecordedDefaults: c.recorded}}
		app.Deploy.Strategy.Traffic, app.Deploy.Strategy.AutoRevert = c.traffic, true
		app.SetDefaults()
		wantEqual(t, name, AppLevel(&app), c.want)
		for _, payload := range []any{
			AppApply{App: app}, Mirror{Batch: starling.Mirror{Apps: []*starling.App{&app}}},
			Reconcile{Records: starling.AppRecords{App: app}}, starling.Differences{Apps: []starling.AppRecords{{App: app}}},
		} {
			if cmd, err := NewCommand(TypeAppApply, epoch, "", payload); err != nil || cmd.Needs() != c.want {
				t.Errorf("%s in %T: level %d, %v", name, payload, cmd.Needs(), err)
			}
		}
		// A stored entry of level 9 replays as it ran.
		d := newDriver(t)
		d.storedLevel = MinLevel
		if err := d.try(d.cmd(TypeAppApply, AppApply{App: app}))[0].Err; (err == nil) != (c.want == MinLevel) {
			t.Errorf("%s at level %d: %v", name, MinLevel, err)
		}
	}
}

func TestWhichPayloadsNeedLevel10(t *testing.T) {
	app := func(spec starling.DeploySpec) AppApply { return AppApply{App: starling.App{Name: "web", Deploy: spec}} }
	release := starling.Generation{Epoch: 1, Sequence: 1}
	routes := starling.Token{Grant: &starling.Grant{Acts: []starling.Act{starling.ActReadRoutes}}}
	for name, c := range map[string]struct {
		payload any
		level   int
	}{
		"assets":                           {app(starling.DeploySpec{Assets: map[string]string{"/static": "public"}}), 10},
		"a disabled protection":            {app(starling.DeploySpec{Strategy: starling.Strategy{Disabled: make([]starling.Protection, 1)}}), 10},
		"a scheduled job":                  {app(starling.DeploySpec{Jobs: map[string]starling.ScheduledJob{"nightly": {}}}), 10},
		"targets of a process":             {app(starling.DeploySpec{Processes: map[string]starling.Process{"web": {Targets: "role == web"}}}), 10},
		"a deployment that only scales":    {Submit{OnlyScales: true}, 10},
		"one that passes the queue":        {Submit{PassQueue: true}, 10},
		"a rollback with current secrets":  {Submit{CurrentSecrets: true}, 10},
		"an automatic rollback":            {Submit{Revert: &Revert{}}, MinLevel},
		"one that names its release":       {Submit{Revert: &Revert{Release: release}}, 10},
		"a failed watch that does so":      {Revert{Release: release}, 10},
		"a token that reads routes":        {TokenCreate{Token: routes}, 10},
		"its copy":                         {Mirror{Batch: starling.Mirror{Tokens: []*starling.Token{&routes}}}, 10},
		"a join token without a beginning": {JoinTokenCreate{Token: starling.JoinToken{ExpiresAt: epoch}}, MinLevel},
	} {
		wantEqual(t, name, newDriver(t).cmd(TypeSubmit, c.payload).Level, c.level)
	}
}
