package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeUnhealthy names the command Unhealthy.
const TypeUnhealthy Type = "app.unhealthy"

const maxUnhealthyBytes = 1024 // of a reason

// Unhealthy emits the event that an app's release has become unhealthy. It is refused if the goal has another generation.
type Unhealthy struct {
	App        string              `json:"app"`
	Generation starling.Generation `json:"generation"`
	Reason     string              `json:"reason"`
	// GiveUp also ends the release's trial, where a server of level 9 prevents a TypeWatchFail. It is only recorded.
	GiveUp bool `json:"give_up,omitempty" audit:"-"`
}

func (t *tx) unhealthy(p *Unhealthy) (Result, error) {
	if _, err := t.app(p.App); err != nil {
		return Result{}, err
	}
	v := View{reader: t.reader, meta: t.meta}
	id := v.ActivatedDeployment(p.App)
	if g, ok := v.Goal(p.App); !ok || g.Generation != p.Generation || id == "" {
		return Result{}, fmt.Errorf("%w: app %s does not run that release", starling.ErrFenced, p.App)
	}
	if p.GiveUp {
		t.giveUp(p.App, "", p.Reason)
	}
	detail := clip(p.Reason, maxUnhealthyBytes)
	if command := v.rollbackCommand(p.App, t.meta.Level); command != "" {
		detail += ". To roll back, run `" + command + "`"
	}
	t.emit(starling.Event{Type: starling.EventDeploymentUnhealthy, App: p.App, Deployment: id, Detail: detail})
	return Result{}, nil
}

// ActivatedDeployment returns the ID of the deployment that an app's machines were last allowed to switch to, or "".
func (v View) ActivatedDeployment(app string) string {
	if g := v.activatedGoal(app); g != nil {
		return g.Deployment
	}
	return ""
}

// RollbackCommand returns the command that restores an app's previous release. It is empty if there is none, if the app is
// stopped, or during a rollback. It names the release, so that running it twice does not go further back.
func (v View) RollbackCommand(app string) string { return v.rollbackCommand(app, Level) }

// rollbackCommand follows the rules of a level. Events store the command, so a replay must compute the same.
func (v View) rollbackCommand(app string, level int) string {
	g, ok := v.Goal(app)
	if !ok || g.Stopped() {
		return ""
	}
	if d, ok := v.Deployment(g.Deployment); ok && d.RollbackOf != "" && !d.Phase.Terminal() {
		return ""
	}
	previous, err := v.RollbackTarget(app)
	switch {
	case err != nil:
	case level >= levelRolledBack:
		previous, err = v.unreverted(previous, false, v.Deployment)
	case level >= levelAvailability:
		previous, err = v.skipFailedWatches(previous)
	}
	if err != nil { // there is no earlier release
		return ""
	}
	return fmt.Sprintf("starling rollback %s --to %d", app, previous.Generation.Number())
}
