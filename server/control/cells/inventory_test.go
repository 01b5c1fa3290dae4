package cells

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func running(g *starling.Goal, groups ...rpc.RunGroup) rpc.CellApp {
	app := reportOn(g, starling.Counts{})
	app.Inventory = &rpc.Inventory{Groups: groups}
	return app
}

func TestInventoryUsesAReportOnlyIfItFitsTheGoal(t *testing.T) {
	g, earlier := activeGoal("web", 2), activeGoal("web", 1)
	g.Deploy.Targets = "zone == a"
	group := func(selectors uint8, reason starling.CensusReason) rpc.RunGroup {
		return rpc.RunGroup{Deployment: "d1", Artifact: g.Artifact, Selectors: selectors, Reason: reason, Machines: 2}
	}
	unreported := rpc.RunGroup{Reason: starling.CensusUnreported, Machines: 2}
	former := []string{"name != x", "name != y", "name != z", "name != b0"}
	for name, c := range map[string]struct {
		wanted string // the targets of the wanted release, if any
		former []string
		report rpc.CellApp
		want   rpc.RunGroup
	}{
		"the wanted release has the goal's targets": {wanted: "zone == a", report: running(g, group(1, "")), want: group(1, "")},
		"no release is wanted":                      {report: running(g, group(1, "")), want: group(0, "")},
		"it has the third former targets":           {wanted: former[2], former: former, report: running(g, group(0b1000, "")), want: group(1, "")},
		"the fourth have no bit":                    {wanted: former[3], former: former, report: running(g, group(0b1111, "")), want: unreported},
		"unknown ones have no bit":                  {wanted: "zone != b", former: former, report: running(g, group(0b1111, "")), want: unreported},
		"the report lacks the app":                  {wanted: "zone == a", report: rpc.CellApp{App: "api"}, want: unreported},
		"the report lacks an inventory":             {wanted: "zone == a", report: reportOn(g, starling.Counts{}), want: unreported},
		"machines with an earlier goal are behind":  {wanted: "zone == a", report: running(earlier, group(1, "")), want: group(1, starling.CensusBehind)},
		"unless they are cordoned":                  {wanted: "zone == a", report: running(earlier, group(1, starling.CensusCordoned)), want: group(1, starling.CensusCordoned)},
		"or it is unknown what they run":            {wanted: "zone == a", report: running(earlier, group(1, starling.CensusTruncated)), want: group(1, starling.CensusTruncated)},
	} {
		l := newLeader(t, "a0", "a1")
		l.hear("a0 a1", c.report)
		var wanted *starling.Release
		if g.Former = c.former; c.wanted != "" {
			wanted = &starling.Release{Deploy: starling.DeploySpec{Targets: c.wanted}}
		}
		equal(t, name, l.board.Inventory(l.FSM.View(), g, wanted, l.Now).Groups, []rpc.RunGroup{c.want})
	}
}

func TestInventoryUsesAReportAfterAMachineJoinsButNotAfterOneLeaves(t *testing.T) {
	l, g := newLeader(t, "a0", "a1"), activeGoal("web", 1)
	both := rpc.RunGroup{Deployment: "d1", Selectors: 1, Machines: 2}
	absent := rpc.RunGroup{Reason: starling.CensusAbsent, Machines: 1, Example: "a2"}
	groups := func() []rpc.RunGroup {
		l.wait(0)
		return l.board.Inventory(l.FSM.View(), g, &starling.Release{}, l.Now).Groups
	}
	l.hear("a0 a1", running(g, both))
	l.join("a2")
	equal(t, "after a2 joined", groups(), []rpc.RunGroup{both, absent})
	l.remove("a1")
	l.remove("a2")
	equal(t, "after both left", groups(), []rpc.RunGroup{{Reason: starling.CensusUnreported, Machines: 1}})
}

func TestInventorySaysSinceWhenALiveMachinesReleaseIsUnknown(t *testing.T) {
	g := activeGoal("web", 1)
	for name, c := range map[string]struct {
		state   rpc.RunState
		unknown bool
	}{
		"a named release":   {rpc.RunState{Deployment: "d1", Artifact: g.Artifact}, false},
		"nothing runs":      {rpc.RunState{Reason: starling.CensusFetching}, false},
		"only an artifact":  {rpc.RunState{Artifact: g.Artifact}, true},
		"no report":         {rpc.RunState{Reason: starling.CensusUnreported}, true},
		"too many releases": {rpc.RunState{Reason: starling.CensusTruncated}, true},
	} {
		l := newLeader(t, "a0", "a1") // a1 is absent
		c.state.Selectors = 1
		l.hear("a0", running(g, rpc.RunGroup{RunState: c.state, Machines: 1}))
		var want time.Time
		if c.unknown {
			want = l.Now
		}
		for _, now := range []time.Time{l.Now, l.Now.Add(time.Second)} {
			equal(t, name, l.board.Inventory(l.FSM.View(), g, &starling.Release{}, now).UnreportedSince, want)
		}
	}
	equal(t, "what absent machines run is unknown", MeansUnknown(starling.CensusAbsent), true)
}

func TestRunGroupsAreThoseOfCellsWithAnInventory(t *testing.T) {
	l, g := newLeader(t, "a0", "b0", "c0"), activeGoal("web", 1)
	group := rpc.RunGroup{Deployment: "d1", Machines: 1}
	l.hear("a0", running(g, group))
	l.hear("b0", reportOn(g, starling.Counts{}))
	l.hear("c0")
	equal(t, "groups", l.board.RunGroups("web"), []rpc.RunGroup{group})
}

func TestVersionsAddUpToTheLiveMachines(t *testing.T) {
	type versions = map[string]int
	for name, c := range map[string]struct{ reported, want versions }{
		"all are known":    {versions{"1": 2, "2": 1}, versions{"1": 2, "2": 1}},
		"some are unknown": {versions{"1": 1, "2": 0, "3": -1}, versions{"1": 1, "": 2}},
		"too many":         {versions{"1": 9}, versions{"1": 3}},
	} {
		l := newLeader(t, "a0", "a1", "a2", "a3")
		r := l.report("a0 a1 a2")
		r.Versions = c.reported
		l.record(r)
		equal(t, name, l.board.Versions(), c.want)
	}
}
