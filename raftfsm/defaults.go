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
