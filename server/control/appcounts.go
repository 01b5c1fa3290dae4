package control

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// AppCounts returns each app's machine counts and health in this region.
func (r *LeaderState) AppCounts(v raftfsm.View, now time.Time) (map[string]rpc.AppCount, error) {
	if now.Before(r.Conf.Settled) || !r.Cells.Known(now) {
		return nil, fmt.Errorf("the leader of region %s has not heard from all its machines yet: %w", r.Conf.Region, starling.ErrUnavailable)
	}
	since := map[string]time.Time{}
	for _, a := range r.OwnAilments(v, now) {
		since[a.App] = a.Since
	}
	out := map[string]rpc.AppCount{}
	for _, g := range v.Goals() {
		if g.Artifact.IsZero() {
			continue
		}
		fleet := r.Cells.Count(g.In(r.Conf.Region), now)
		c := &fleet.Counts
		n := starling.AppRegion{Name: r.Conf.Region, Machines: c.Target, Healthy: c.Healthy, Absent: c.Absent, ProxyErrors: fleet.ProxyErrors}
		if fleet.Ailing != nil {
			n.Ailing = fleet.Ailing.Machines
		}
		if d, ok := v.Deployment(g.Deployment); !ok || d.Phase.Terminal() {
			n.Ailing += c.Failed
		}
		if !g.Previous.IsZero() { // machines of later waves run the previous release, unless they are new to the app
			n.Healthy += max(0, c.Target-c.Due-c.Joining)
		}
		n.Healthy = max(0, min(n.Healthy, n.Machines-n.Ailing))
		count := rpc.AppCount{AppRegion: n, AilingSince: since[g.App]}
		if d, ok := v.UnderWay(g.App); ok {
			count.Frozen = r.Frozen(v, d, now)
		}
		out[g.App] = count
	}
	return out, nil
}

// ConditionOf derives an app's condition from its machine counts. allHeard says that every region has reported.
func ConditionOf(v raftfsm.View, a *starling.AppStatus, allHeard bool) starling.Condition {
	g, ok := v.Goal(a.Name)
	if !ok || g.Artifact.IsZero() {
		return starling.ConditionUndeployed
	}
	var machines, healthy, ailing int
	for _, r := range a.Regions {
		machines, healthy, ailing = machines+r.Machines, healthy+r.Healthy, ailing+r.Ailing
	}
	rel, released := v.Release(a.Name)
	switching := g.Stage.AtLeast(starling.StageActivate)
	underWay := a.Next != nil && a.Next.ID == g.Deployment
	d, recorded := v.Deployment(g.Deployment)
	switch {
	case ailing > 0:
		return starling.ConditionAiling
	case !switching && !released:
		return starling.ConditionUndeployed
	case g.Stopped() && underWay:
		return starling.ConditionUpdating
	case g.Stopped(), !switching && rel.Deploy.Targets == starling.StoppedTargets:
		return starling.ConditionStopped
	case machines == 0 && !allHeard:
		return starling.ConditionUnknown
	case machines == 0:
		return starling.ConditionDown
	case switching && recorded && d.Phase == starling.PhaseFailed:
		return starling.ConditionMixed
	case switching && (underWay || healthy < machines):
		return starling.ConditionUpdating
	}
	return starling.ConditionHealthy
}
