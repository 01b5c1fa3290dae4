package control

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// restoredFor returns the artifact that the app's goal restores in place of d. It is zero unless d was withdrawn by a revert
// or by its watch, and no later deployment has started to roll out.
func restoredFor(v raftfsm.View, d *starling.Deployment) starling.Digest {
	g, ok := v.Goal(d.App)
	if !ok {
		return starling.Digest{}
	}
	if d.RevertedBy != "" && d.RevertedBy == g.Deployment {
		return g.Artifact
	}
	if d.RollbackOf != "" || d.Order != "" { // the release that these return to may be the faulty one
		return starling.Digest{}
	}
	if wanted := wantedOf(v, g).release; wanted != nil && wanted.Deployment != d.ID && wanted.Artifact == d.RevertedTo {
		return d.RevertedTo
	}
	return starling.Digest{}
}

// returningFrom returns the withdrawn deployment that machines have yet to leave, or nil.
func returningFrom(v raftfsm.View, app string, s *rpc.RunState) *starling.Deployment {
	if slices.Contains([]starling.CensusReason{starling.CensusFailed, starling.CensusBroken, starling.CensusCordoned}, s.Reason) || s.Artifact.IsZero() {
		return nil // they will not switch
	}
	if d, ok := v.Deployment(s.Deployment); ok && d.App == app && !restoredFor(v, d).IsZero() {
		return d
	}
	return nil
}

// revertingOf describes an app's unfinished revert, or returns nil.
func revertingOf(v raftfsm.View, app string, answers []RegionAnswer) (out *starling.Reverting) {
	if rel, ok := v.Release(app); ok { // a watched release remains the newest until its rollback has succeeded
		if d, ok := v.Deployment(rel.Deployment); ok && d.RevertedBy != "" {
			if back, ok := v.Deployment(d.RevertedBy); ok && !back.Phase.Terminal() {
				out = &starling.Reverting{From: d.ID, To: back.Artifact}
			}
		}
	}
	for _, g := range reportedGroups(app, answers) {
		if d := returningFrom(v, app, &g.RunState); d != nil {
			if out == nil {
				out = &starling.Reverting{From: d.ID, To: restoredFor(v, d)}
			}
			out.Machines += g.Machines
		}
	}
	return out
}

// reportedGroups lists what an app's machines run in the regions that answer.
func reportedGroups(app string, answers []RegionAnswer) (out []rpc.RunGroup) {
	for _, r := range answers {
		if inv := r.Apps[app].Inventory; inv != nil && !r.Silent {
			out = append(out, inv.Groups...)
		}
	}
	return out
}

// reverting returns the withdrawn deployment that machines of this region have yet to leave, or nil.
func (r *LeaderState) reverting(v raftfsm.View, app string) *starling.Deployment {
	for _, g := range r.Cells.RunGroups(app) {
		if d := returningFrom(v, app, &g.RunState); d != nil {
			return d
		}
	}
	return nil
}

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

// revertSeenAt returns from when dep may start without replacing a revert that machines have not seen, or zero.
func (d *Decider) revertSeenAt(v raftfsm.View, dep *starling.Deployment) time.Time {
	stopsAtOnce := dep.Spec.Deploy.Targets == starling.StoppedTargets && len(dep.Steps()) == 1
	at, recent := d.rolling[dep.App]
	if g, ok := v.Goal(dep.App); !recent || stopsAtOnce || !ok || !g.IsRevert() {
		return time.Time{}
	}
	return at.Add(revertVisibleFor)
}
