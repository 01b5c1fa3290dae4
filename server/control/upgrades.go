package control

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/placement"
)

// upgradeReportFor is how long a member's report counts as a sign of life. Members report every second during an upgrade.
const upgradeReportFor = 10 * time.Second

// upgradeBoard decides which server, cache or worker restarts next. It derives that from members' reports alone, and a
// member stops reporting once it is told to restart. So a new leader cannot start a second, concurrent restart.
type upgradeBoard struct {
	mu      sync.Mutex
	attempt string
	reports map[string]upgradeReport // by member
	health  starling.RaftHealth      // at the last report
}

type upgradeReport struct {
	rpc.UpgradeReport
	at time.Time
}

// upgradeGoal returns the goal of the upgrade that members take part in, or nil. Members go first, so that is
// while the deployment replicates.
func upgradeGoal(v raftfsm.View) (_ *starling.Goal, paused bool) {
	for _, d := range placement.UnderWay(v) {
		if d.IsBuild() || !d.Spec.Deploy.Upgrade || d.Phase != starling.PhaseReplicating {
			continue
		}
		if g, ok := v.Goal(d.App); ok && g.Deployment == d.ID && d.Generation == g.Generation && v.Placed(g.Artifact) {
			return g, d.Paused
		}
	}
	return nil, false
}

// UpgradeReport records a member's report and returns its order.
func (r *LeaderState) UpgradeReport(v raftfsm.View, member string, report rpc.UpgradeReport, health starling.RaftHealth, now time.Time) rpc.UpgradeOrder {
	g, paused := upgradeGoal(v)
	if g == nil {
		return rpc.UpgradeOrder{}
	}
	order := rpc.UpgradeOrder{Attempt: rpc.UpgradeAttempt(g), Artifact: g.Artifact}
	r.upgrades.record(order.Attempt, member, report, health, now)
	next, _ := r.upgrades.next(order.Attempt, r.upgradeMembers(), now)
	order.Restart = slices.Contains(next, member) && !paused && !now.Before(r.Conf.Settled)
	return order
}

func (r *LeaderState) upgradeMembers() []starling.Node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.members), func(n starling.Node) bool { return n.Tags[starling.TagSelfUpgrade] != "true" })
}

// memberUpgrades returns the upgrade status to include in the region's report on a goal.
func (r *LeaderState) memberUpgrades(g *starling.Goal, now time.Time) starling.MemberUpgrades {
	if !g.Deploy.Upgrade {
		return starling.MemberUpgrades{}
	}
	_, status := r.upgrades.next(rpc.UpgradeAttempt(g), r.upgradeMembers(), now)
	return status
}

func (b *upgradeBoard) record(attempt, member string, report rpc.UpgradeReport, health starling.RaftHealth, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.attempt != attempt {
		b.attempt, b.reports = attempt, map[string]upgradeReport{}
	}
	if report.Attempt != attempt {
		report = rpc.UpgradeReport{}
	}
	report.Reason = starling.Clip(report.Reason, starling.MaxReasonBytes)
	b.reports[member], b.health = upgradeReport{report, now}, health
}

// next returns the members that may restart now, and the region's status.
func (b *upgradeBoard) next(attempt string, members []starling.Node, now time.Time) ([]string, starling.MemberUpgrades) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var reports map[string]upgradeReport
	if b.attempt == attempt {
		reports = b.reports
	}
	var staged []starling.Node
	busy, done, all := "", 0, 0
	for _, n := range members {
		r, heard := reports[n.Name]
		if !n.Alive && !heard {
			continue // an absent server holds up the others through the Raft's health
		}
		switch all++; {
		case r.State == rpc.UpgradeFailed:
			return nil, starling.MemberUpgrades{Failed: n.Name + ": " + r.Reason}
		case r.State == rpc.UpgradeDone:
			done++
		case r.State == "":
			busy = n.Name + " is downloading the binary"
		case r.State == rpc.UpgradeTrial || now.Sub(r.at) > upgradeReportFor:
			busy = n.Name + " is restarting"
		default:
			staged = append(staged, n)
		}
	}
	waiting := func(why string) starling.MemberUpgrades {
		return starling.MemberUpgrades{Waiting: fmt.Sprintf("%d of %d servers, caches and workers upgraded: %s", done, all, why)}
	}
	if busy != "" {
		return nil, waiting(busy)
	}
	if len(staged) == 0 {
		return nil, starling.MemberUpgrades{}
	}
	first := slices.MinFunc(staged, func(x, y starling.Node) int { return cmp.Compare(b.rank(&x), b.rank(&y)) })
	if why := quorumRisk(b.health); why != "" && first.Has(starling.RoleServer) {
		return nil, waiting(why)
	}
	names := []string{first.Name}
	if b.rank(&first) == rankWorker && done > 0 { // only workers are left, and the binary has proved itself
		names = names[:0]
		for _, n := range staged {
			names = append(names, n.Name)
		}
	}
	return names, waiting(first.Name + " is next")
}

// The order of docs/upgrade.md.
const (
	rankFollower = iota
	rankLeader
	rankCache
	rankWorker
)

func (b *upgradeBoard) rank(n *starling.Node) int {
	switch {
	case slices.ContainsFunc(b.health.Servers, func(s starling.RaftServerHealth) bool { return s.Name == n.Name && s.Leader }):
		return rankLeader
	case n.Has(starling.RoleServer):
		return rankFollower
	case n.Has(starling.RoleCache):
		return rankCache
	}
	return rankWorker
}

// quorumRisk says why no server may restart. A region's only server has no quorum to keep.
func quorumRisk(h starling.RaftHealth) string {
	switch {
	case !h.Healthy:
		return "waiting until all servers are healthy (`starling operator autopilot health`)"
	case h.FailureTolerance < 1 && len(h.Servers) > 1:
		return "restarting a server would lose the quorum: the region needs three voters"
	}
	return ""
}

// memberUpgrades merges what the regions report of their servers, caches and workers.
func (c *Deciding) memberUpgrades() (all starling.MemberUpgrades) {
	if !c.Dep.Spec.Deploy.Upgrade {
		return all
	}
	for _, p := range c.countedRegions() {
		switch r, ok := c.report(p.Name); {
		case !ok:
			all.Waiting = p.Name + " has not reported"
		case r.Upgrades.Failed != "":
			all.Failed = p.Name + "/" + r.Upgrades.Failed
		case r.Upgrades.Waiting != "":
			all.Waiting = p.Name + ": " + r.Upgrades.Waiting
		}
	}
	return all
}
