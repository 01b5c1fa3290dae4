package raftfsm

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func lacksDefaults(a *starling.App) bool { return !a.Deleted && a.Deploy.RecordedDefaults == 0 }

// LacksDefaults reports whether some app has no recorded defaults.
func (v View) LacksDefaults() bool {
	return get[starling.App](v.reader, tableApps, byUnmarked, nil) != nil
}

// recordDefaults marks the apps that an earlier release stored. Their revisions stay, because nobody has changed them.
func (t *tx) recordDefaults(defaults starling.Defaults) {
	for _, old := range slices.Collect(scan[starling.App](t.reader, tableApps, byID, nil)) {
		if lacksDefaults(old.rec) {
			app, now := *old.rec, *old
			app.Deploy.RecordedDefaults, now.rec = defaults, &app
			put(t, tableApps, old, &now)
		}
	}
}

// WithRecordedDefaults returns the goals, each with the recorded defaults of its app if it has none of its own.
func (v View) WithRecordedDefaults(goals []*starling.Goal) []*starling.Goal {
	goals = slices.Clone(goals)
	for i, g := range goals {
		if defaults := v.recordedDefaultsOf(g); defaults != g.Deploy.RecordedDefaults {
			marked := *g
			marked.Deploy.RecordedDefaults, goals[i] = defaults, &marked
		}
	}
	return goals
}

func (v View) recordedDefaultsOf(g *starling.Goal) starling.Defaults {
	if g.Deploy.RecordedDefaults == 0 {
		if app, ok := v.App(g.App); ok {
			return app.Deploy.RecordedDefaults
		}
	}
	return g.Deploy.RecordedDefaults
}

// inheritDefaults gives a deployment of an earlier release's spec the defaults that have since been recorded.
func inheritDefaults(d *starling.Deployment, app *starling.App) {
	d.Spec.Deploy.RecordedDefaults = cmp.Or(app.Deploy.RecordedDefaults, d.Spec.Deploy.RecordedDefaults)
}

// TypeAppRan names the command AppRan.
const TypeAppRan Type = "app.ran"

const maxProgramBytes = 256

// AppRan records that a user ran a one-off command for an app homed here. It only emits an event.
type AppRan struct {
	App     string `json:"app"`
	Program string `json:"program"` // without arguments, which may be secret
	Region  string `json:"region"`
	Machine string `json:"machine"`
}

func (t *tx) appRan(p *AppRan) (Result, error) {
	if _, err := t.app(p.App); err != nil {
		return Result{}, err
	}
	if err := starling.CheckName("region", p.Region); err != nil {
		return Result{}, err
	}
	if err := starling.CheckName("machine", p.Machine); err != nil {
		return Result{}, err
	}
	t.emit(starling.Event{Type: starling.EventAppRan, App: p.App, Detail: starling.Clip(p.Program, maxProgramBytes) + " on " + p.Region + "/" + p.Machine})
	return Result{}, nil
}
