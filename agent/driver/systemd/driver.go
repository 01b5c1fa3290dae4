// Package systemd runs releases as services of the machine's systemd.
//
//   - driver.go: the driver. unit.go: one running unit, watched by one goroutine. systemd.go: calls over D-Bus.
package systemd

import (
	"context"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Driver implements driver.Driver. A unit runs one release at a time, so releases never overlap.
type Driver struct {
	driver.Files
	Bus Bus
}

// Start implements driver.Driver.
func (d Driver) Start(ctx context.Context, spec *driver.Spec) (driver.Instance, error) {
	if spec.Accepted {
		spec.VerifyOrLog(ctx)
	}
	return d.watch(spec, false), nil
}

// Adopt implements driver.Driver.
func (d Driver) Adopt(ctx context.Context, spec *driver.Spec) (driver.Instance, error) {
	if state, err := d.Bus.look(ctx, spec.Goal.Deploy.SystemdUnit); err != nil || !state.running() {
		spec.VerifyOrLog(ctx)
	}
	return d.watch(spec, true), nil
}

func (d Driver) watch(spec *driver.Spec, adopt bool) *unitService {
	p := &spec.Parts[0]
	return startUnit(d.Bus, spec.Goal.Deploy.SystemdUnit, spec.Checker(p, p.Env), spec.LogOf(p), spec.Accepted, adopt, spec.Changed, spec.Crashed)
}

// Conditions implements driver.Instance.
func (u *unitService) Conditions() driver.Conditions { return u }

// PartCondition implements driver.Conditions.
func (u *unitService) PartCondition(string) driver.Condition {
	now, _ := u.Status()
	return now
}

// PartRecovers implements driver.Conditions.
func (u *unitService) PartRecovers(string) bool { return u.Recovers(u.check) }

// UID implements driver.Instance. The user is the unit's own setting.
func (u *unitService) UID() int { return -1 }

// StopFor implements driver.Instance.
func (u *unitService) StopFor(context.Context, *starling.DeploySpec, *starling.DeploySpec) { u.Stop() }

// Drain does nothing: the unit decides what happens to its connections when it stops.
func (*unitService) Drain(context.Context, *starling.DeploySpec) {}
