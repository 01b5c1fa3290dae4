package control

import (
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
		inv := r.Cells.Inventory(v, g, wantedOf(v, g).release, now)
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
