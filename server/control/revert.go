package control

import (
	"maps"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// revertVisibleFor is how long a revert stays an app's goal before the next deployment replaces it.
// Machines see only the newest goal. One that missed the revert would run the failed release for as
// long as the next deployment waits for a region or an approval.
const revertVisibleFor = 3 * time.Second

// noteRollouts remembers which apps were rolling out within revertVisibleFor.
func (d *Decider) noteRollouts(active []*starling.Deployment, now time.Time) {
	maps.DeleteFunc(d.rolling, func(_ string, at time.Time) bool { return now.Sub(at).Abs() >= revertVisibleFor })
	for _, dep := range active {
		if dep.Phase == starling.PhaseRollingOut {
			d.rolling[dep.App] = now
		} else if !dep.Generation.IsZero() { // reverting this one would change nothing on machines
			delete(d.rolling, dep.App)
		}
	}
}

// hidesRevert reports whether starting dep now would replace a revert that machines may not have seen.
func (d *Decider) hidesRevert(v raftfsm.View, dep *starling.Deployment) bool {
	stopsAtOnce := dep.Spec.Deploy.Targets == starling.StoppedTargets && len(dep.Steps()) == 1
	if _, recent := d.rolling[dep.App]; !recent || stopsAtOnce {
		return false
	}
	g, ok := v.Goal(dep.App)
	return ok && g.IsRevert()
}
