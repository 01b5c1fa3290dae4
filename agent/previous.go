package agent

import (
	"context"
	"errors"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// previousSpec returns the spec with which the previous release is checked, or nil if that is not possible.
func (o *appOps) previousSpec(ctx context.Context, previous *starling.Goal) (spec *driver.Spec) {
	secrets, err := o.vault.FetchWithin(ctx, previous, time.Second)
	if err == nil {
		spec, err = o.specOf(previous, secrets)
	}
	if err != nil {
		o.log.Warn("cannot check the previous release", "error", o.vault.MaskError(err))
		return nil
	}
	return spec
}

// unsupervisedFails runs the health check of a previous release that no driver monitors.
func (o *appOps) unsupervisedFails(ctx context.Context, was activeRelease) bool {
	unsupervised := was.goal != nil && o.driverOf(&was.goal.Deploy) == driver.Files{}
	if !unsupervised || was.goal.Deploy.Health == nil {
		return false
	}
	spec := o.previousSpec(ctx, was.goal)
	if spec == nil {
		return false
	}
	main := driver.MainOf(spec.Parts)
	return spec.Checker(main, main.Env).Once(ctx) != nil
}

// previousCannotStart tries a second copy of the running release, after the new one has failed beside it. That an old
// process still runs does not show that the machine can start one.
func (a *activation) previousCannotStart(ctx context.Context) bool {
	if a.users.change || ctx.Err() != nil {
		return false
	}
	if a.previousIsDown() {
		return true
	}
	spec := a.previousSpec(ctx, a.was.goal)
	if spec == nil {
		return false
	}
	// With the failed generation, an agent that restarts meanwhile stops the copy instead of adopting it.
	relabel := func(g starling.Goal) *starling.Goal { g.Generation = a.goal.Generation; return &g }
	spec.Goal = relabel(*spec.Goal)
	for i := range spec.Parts {
		spec.Parts[i].Goal = relabel(*spec.Parts[i].Goal)
	}
	spec.Tree, spec.Previous, spec.Life, spec.Patience = proc.NewTree(string(a.dir)), &a.was.goal.Deploy, a.life, a.spec.Patience
	err := a.native.TryStart(ctx, a.was.svc, spec)
	a.log.Info("tried a second copy of the previous release, to test the machine", "error", a.vault.MaskError(err))
	return err != nil && !errors.Is(err, driver.ErrStopFirst) && ctx.Err() == nil
}

func (a *activation) previousIsDown() bool {
	if a.was.svc == nil {
		return false
	}
	condition, _ := a.was.svc.Conditions().Status()
	return condition != driver.Up
}
