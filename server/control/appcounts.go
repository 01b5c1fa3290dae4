package control

import (
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// AppCounts returns each app's machine counts and health in this region.
func (r *LeaderState) AppCounts(v raftfsm.View, now time.Time) (map[string]rpc.AppCount, error) {
	return r.AppCountsOf(v, "", now)
}

// AppCountsOf is AppCounts for only one app, unless that is empty.
func (r *LeaderState) AppCountsOf(v raftfsm.View, only string, now time.Time) (map[string]rpc.AppCount, error) {
	if now.Before(r.Conf.Settled) || !r.Cells.Known(now) {
		return nil, r.ErrUninformed()
	}
	ailments := map[string]starling.Ailment{}
	for _, a := range r.ailmentsOf(v, only, now) {
		ailments[a.App] = a
	}
	out := map[string]rpc.AppCount{}
	for _, g := range goalsOf(v, only) {
		inv := r.Cells.inventory(v, g, now)
		if g.Artifact.IsZero() {
			if !g.Deleted || len(inv.Groups) > 0 {
				out[g.App] = rpc.AppCount{Name: r.Conf.Region, Inventory: inv}
			}
			continue
		}
		if err := wantedOf(v, g).matchUndone(v, inv); err != nil {
			return nil, err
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
		n.Ailing = max(n.Ailing, ailments[g.App].Machines) // includes those whose requests fail
		if !g.Previous.IsZero() {                          // machines of later waves are healthy if they report so, whichever release they run
			n.Healthy += max(0, min(c.Target-c.Due-c.Joining, runningWell(inv)-c.Healthy))
		}
		if g.IsRevert() {
			n.Healthy += unaffectedByRevert(inv, g)
		}
		n.Healthy = max(0, min(n.Healthy, n.Machines-n.Ailing))
		count := rpc.AppCount{AppRegion: n, AilingSince: ailments[g.App].Since, Inventory: inv}
		for _, t := range fleet.Traffic.All() {
			t.Total = starling.TrafficCounts{}
			count.ReleaseTraffic = append(count.ReleaseTraffic, t)
		}
		out[g.App] = count
	}
	r.addWaits(v, only, out, now)
	return out, nil
}

// addWaits adds what the first unfinished deployment of each app waits for, or that of only one.
func (r *LeaderState) addWaits(v raftfsm.View, only string, counts map[string]rpc.AppCount, now time.Time) {
	active, waitsOf := v.ActiveOf(only), r.Waits(v, now)
	if only == "" {
		active = v.Active()
	}
	for _, d := range active {
		if count := counts[d.App]; count.Next == "" && !d.IsBuild() {
			first := v.ActiveOf(d.App)[0]
			count.Next, count.Waits = first.ID, waitsOf(first)
			count.Frozen = starling.FindWait(count.Waits, starling.WaitFreeze).Text
			counts[d.App] = count
		}
	}
}

// goalsOf returns the goal of only one app, or all goals if that is empty.
func goalsOf(v raftfsm.View, only string) []*starling.Goal {
	if only == "" {
		return v.Goals()
	}
	if g, ok := v.Goal(only); ok {
		return []*starling.Goal{g}
	}
	return nil
}

// runningWell counts the targets that run any release without problems.
func runningWell(inv *rpc.RegionInventory) (n int) {
	for _, g := range inv.Groups {
		if g.Selectors != 0 && !g.Artifact.IsZero() && !g.Ailing && g.Reason != starling.CensusCordoned {
			n += g.Machines
		}
	}
	return n
}

// unaffectedByRevert counts the targets that still run the restored release, but have yet to report on the revert.
func unaffectedByRevert(inv *rpc.RegionInventory, revert *starling.Goal) (n int) {
	for _, g := range inv.Groups {
		if g.Reason == starling.CensusBehind && g.Selectors != 0 && g.Deployment == revert.Deployment && !g.Ailing {
			n += g.Machines
		}
	}
	return n
}

// healthyCordoned counts the cordoned targets that run any release without problems.
func healthyCordoned(groups []rpc.RunGroup) (n int) {
	for _, g := range groups {
		if g.Reason == starling.CensusCordoned && g.Selectors != 0 && !g.Ailing {
			n += g.Machines
		}
	}
	return n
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
	if machines == 0 { // cordoned machines are no targets, but they still serve
		machines, healthy = a.Cordoned, a.Cordoned
	}
	live := withoutAbsent(machines, a.Census)
	rel, released := v.Release(a.Name)
	switching := g.Stage.AtLeast(starling.StageActivate)
	d, recorded := v.Deployment(g.Deployment)
	underWay := recorded && !d.Phase.Terminal()
	stopped := g.Stopped() || !switching && released && rel.Deploy.Targets == starling.StoppedTargets
	switch {
	case ailing > 0:
		return starling.ConditionAiling
	case !switching && !released:
		return starling.ConditionUndeployed
	case g.Stopped() && underWay, stopped && mustSwitch(a.Census):
		return starling.ConditionUpdating
	case stopped:
		return starling.ConditionStopped
	case machines == 0 && !allHeard:
		return starling.ConditionUnknown
	case machines == 0:
		return starling.ConditionDown
	case switching && recorded && d.Phase == starling.PhaseFailed && (!released || rel.Deployment != d.ID): // a restore may fail one that has succeeded
		return starling.ConditionMixed
	case switching && (underWay || healthy < live), mustSwitch(a.Census):
		return starling.ConditionUpdating
	case live == 0:
		return starling.ConditionUnknown
	}
	return starling.ConditionHealthy
}

// withoutAbsent limits a count of targets to the machines that the census does not call absent. When a whole cell stops
// reporting, its machines remain targets for SpeakWithin.
func withoutAbsent(targets int, c *starling.AppCensus) int {
	if c == nil {
		return targets
	}
	present := c.Total
	for _, r := range c.Regions {
		for _, g := range r.Unknowns {
			if g.Reason == starling.CensusAbsent {
				present -= g.Machines
				targets = min(targets, present)
			}
		}
	}
	return targets
}

// appChanges counts how often the reports on each app have changed, so that a report invalidates only the counts of its
// own apps. It holds only apps that have been counted.
type appChanges map[string]uint64

func (c appChanges) of(app string) uint64 {
	n, known := c[app]
	if !known {
		c[app] = 0
	}
	return n
}

func (c appChanges) note(apps []string) {
	for _, app := range apps {
		if n, known := c[app]; known {
			c[app] = n + 1
		}
	}
}

// changedApps lists the apps that a relay's next report would change. e is nil before the first report, which concerns all apps anyway.
func (e *cellEntry) changedApps(next *rpc.CellReport) []string {
	if e == nil {
		return nil
	}
	changed := slices.Clone(next.Gone)
	for i := range next.Apps {
		if a := &next.Apps[i]; !reflect.DeepEqual(e.app(a.App), a) {
			changed = append(changed, a.App)
		}
	}
	if next.Base == 0 && (len(changed) > 0 || len(next.Apps) != len(e.Apps)) { // it may omit any
		for i := range e.Apps {
			changed = append(changed, e.Apps[i].App)
		}
	}
	return changed
}

// AppRefOf returns a reference to the app that has a name now. It is zero if there is none.
func AppRefOf(v raftfsm.View, name string) rpc.AppRef {
	app, ok := v.App(name)
	if !ok {
		return rpc.AppRef{}
	}
	firstHome := starling.IdentityOf(app).FirstHome
	g, ok := v.Goal(name)
	if !ok {
		return rpc.AppRef{ID: app.ID, FirstHome: firstHome, Ordinal: app.Ordinal()}
	}
	ref := rpc.RefOf(g)
	ref.ID, ref.FirstHome, ref.Ordinal = app.ID, firstHome, app.Ordinal() // the goal may still be the deleted app's
	switch {
	case !ref.Deleted.IsZero(), app.DeletedAt.IsZero():
	case g.Deleted:
		ref.Deleted = g.Generation
	default: // the goal was stored without its lineage
		for _, d := range v.Deployments(starling.DeploymentFilter{App: name}) {
			if d.CreatedAt.Before(app.DeletedAt) && !d.Generation.IsZero() && !ref.Follows(d.Generation) && d.Generation.Compare(g.Generation) <= 0 {
				ref.Deleted = d.Generation.Next()
			}
		}
	}
	return ref
}

// ofCurrentApps omits what other regions report about earlier apps. It also omits the machines' text for goals that
// have not arrived here, because they may belong to a later app, and for apps whose permissions differ there.
func ofCurrentApps(v raftfsm.View, all []starling.Ailment) (out []starling.Ailment) {
	for _, a := range all {
		if g, ok := v.Goal(a.App); ok && a.Generation.Compare(g.Generation) > 0 || a.Privacy != "" && a.Privacy != v.PrivacyKey(a.App) {
			a.Samples = nil
		}
		a.Privacy = ""
		if !AppRefOf(v, a.App).Follows(a.Generation) {
			out = append(out, a)
		}
	}
	return out
}
