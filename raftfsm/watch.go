package raftfsm

import (
	"bytes"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Repeats reports whether a deployment leaves machines on the release of an earlier one: it restarts it, or deploys it unchanged.
// One that ignores metrics counts as another release, so that a person can end a watch.
func Repeats(later, d *starling.Deployment) bool {
	if withdraws(later) || later.IgnoreMetrics != nil || later.Artifact != d.Artifact {
		return false
	}
	return later == d || bytes.Equal(runtimeSettings(later.Spec.Deploy), runtimeSettings(d.Spec.Deploy))
}

func withdraws(d *starling.Deployment) bool { return d.RollbackOf != "" || stopsApp(d.Order) }

// Watched returns the deployment that began the watch of an app's newest release, if that is being watched. The goal may be
// nil, or that of a later deployment. The result is a copy with the times and settings of the present watch.
func (v View) Watched(g *starling.Goal, now time.Time) (*starling.Deployment, bool) {
	if g == nil {
		return nil, false
	}
	rel := v.release(g.App)
	if rel == nil {
		return nil, false
	}
	trial := v.trialOf(rel, now)
	if !now.Before(trial.WatchEnd) {
		return nil, false
	}
	d, ok := v.Deployment(trial.WatchOf)
	if !ok || !v.undisturbed(g, d) {
		return nil, false
	}
	d = new(*d)
	if !d.WatchEnd.Equal(trial.WatchEnd) { // machines have returned to the release
		d.Spec.Deploy.Strategy.Traffic = v.trafficSettings(g.App)
		d.WatchEnd, d.EndedAt = trial.WatchEnd, trial.WatchEnd.Add(-watchLength(d.Spec.Deploy.Strategy.Traffic))
	}
	return d, d.Spec.Deploy.Strategy.Traffic != nil
}

// undisturbed reports whether machines stay on the release of d: the home is the same, no rollback or stop is pending, and
// no other release is rolling out.
func (v View) undisturbed(g *starling.Goal, d *starling.Deployment) bool {
	current, known := v.Deployment(g.Deployment)
	if !known || d.Generation.Epoch != g.Generation.Epoch || slices.ContainsFunc(v.ActiveOf(g.App), withdraws) {
		return false
	}
	switching := current.Phase == starling.PhaseRollingOut || g.Stage.AtLeast(starling.StageActivate)
	return !switching || current.ID == d.ID || Repeats(current, d)
}

// actsOn reports whether this region is an app's home, and is not giving it up.
func (v View) actsOn(name string) bool {
	app, ok := v.App(name)
	return ok && app.Home == v.region && !app.Moving()
}

// trafficSettings returns those of an app's present spec, or nil. A rollback has none of its own.
func (r reader) trafficSettings(name string) *starling.TrafficAnalysis {
	if app, ok := (View{reader: r}).App(name); ok {
		return app.Deploy.Strategy.Traffic
	}
	return nil
}

func watchLength(settings *starling.TrafficAnalysis) time.Duration {
	if settings == nil {
		return 0
	}
	return settings.Watch.D()
}
