package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// PlanRollback returns the deployment that a preempting rollback would create now, without an ID or regions.
func (v View) PlanRollback(p *Submit) (*starling.Deployment, error) {
	app, ok := v.App(p.App)
	if !ok {
		return nil, fmt.Errorf("app %.80q: %w", p.App, starling.ErrNotFound)
	}
	t, d, preempting := tx{reader: v.reader, meta: v.meta}, &starling.Deployment{App: p.App, Spec: *app}, *p
	t.meta.Level, preempting.Preempt = Level, true
	if err := t.submitRollback(d, &preempting); err != nil {
		return nil, err
	}
	return d, nil
}
