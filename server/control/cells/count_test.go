package cells

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARemovedMachineIsNotHealthyForAnother(t *testing.T) {
	c := &cellState{machines: []*starling.Machine{{Name: "stays", Standing: starling.StandingActive}, nil}}
	var alive starling.Slots
	alive.Set(0)
	alive.Set(1)
	all, err := starling.StoredSelector("")
	if err != nil {
		t.Fatal(err)
	}
	g := &starling.Goal{Stage: starling.StageActivate, Cutoff: starling.CutoffAll}
	for said, want := range []int{0, 0, 1} {
		old := &rpc.CellApp{Counts: starling.Counts{Target: 2, Staged: 2, Due: said, Healthy: said}}
		if n := c.behind(alive, old, g, all).Counts; n.Target != 1 || n.Staged != 1 || n.Healthy != want || n.Settled() != (want == 1) {
			t.Errorf("%d of 2 were healthy before one was removed: %+v", said, n)
		}
	}
}

func TestAChangingRosterAwaitsNoNewcomer(t *testing.T) {
	submitted := time.Unix(1000, 0)
	machine := func(name string, age time.Duration) *starling.Machine {
		return &starling.Machine{Name: name, Standing: starling.StandingActive, RemoveAfter: starling.Duration(time.Minute), EnrolledAt: submitted.Add(-age)}
	}
	c := &cellState{machines: []*starling.Machine{machine("old", time.Hour), machine("new", -time.Second)}}
	var alive starling.Slots
	alive.Set(0)
	alive.Set(1)
	g := &starling.Goal{Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Revision: 2, Deadline: submitted}
	report := &rpc.CellApp{Revision: 2, Counts: starling.Counts{Target: 1, Staged: 1, Due: 1, Healthy: 1}}
	if n := c.behind(alive, report, g, starling.Selector{}).Counts; !n.Settled() {
		t.Errorf("the newcomer is awaited: %+v", n)
	}
	if n := c.behind(alive, nil, g, starling.Selector{}).Counts; n.Due != 1 {
		t.Errorf("without a report, only the old machine is awaited: %+v", n)
	}
	if report.Revision = 1; c.behind(alive, report, g, starling.Selector{}).Counts.Settled() {
		t.Error("a new wave is settled before the cell has heard of it")
	}
}

func TestALargeRegionIsRecountedTwiceASecondAndWhenItsLastCellIsThrough(t *testing.T) {
	var a, b []string
	for i := range 1000 {
		a, b = append(a, fmt.Sprint("a", i)), append(b, fmt.Sprint("b", i))
	}
	l, g := newLeader(t, slices.Concat(a, b)...), activeGoal("web", 1)
	reports := map[string]rpc.CellReport{"a": l.report(strings.Join(a, " ")), "b": l.report(strings.Join(b, " "))}
	hear := func(zone string, n starling.Counts) {
		r := reports[zone]
		n.Target, n.Staged, n.Due = 1000, 1000, 1000
		r.Apps = []rpc.CellApp{reportOn(g, n)}
		l.record(r)
	}
	healthy := func() int { return l.board.Count(g, l.Now).Counts.Healthy }
	hear("a", starling.Counts{Healthy: 0})
	hear("b", starling.Counts{Healthy: 0})
	equal(t, "at first", healthy(), 0)
	hear("a", starling.Counts{Healthy: 1000})
	l.wait(499 * time.Millisecond)
	equal(t, "after 499 ms", healthy(), 0)
	l.wait(time.Millisecond)
	equal(t, "after 500 ms", healthy(), 1000)
	hear("b", starling.Counts{Healthy: 1000})
	equal(t, "when the last cell is through", healthy(), 2000)
	hear("b", starling.Counts{Healthy: 999, Failed: 1})
	equal(t, "just after a later change", healthy(), 2000)
}

func TestASmallRegionIsRecountedAtEveryChangeAndOnlyThen(t *testing.T) {
	l, g := newLeader(t, "a0", "b0"), activeGoal("web", 1)
	count := func() starling.Counts { return l.board.Count(g, l.Now).Counts }
	g.Cutoff = 0
	l.hear("a0")
	l.hear("b0")
	equal(t, "at first", count(), starling.Counts{Target: 2})
	l.hear("a0", reportOn(g, starling.Counts{Target: 1, Staged: 1}))
	equal(t, "after a report", count(), starling.Counts{Target: 2, Staged: 1})
	equal(t, "allocations without a change", testing.AllocsPerRun(10, func() { count() }), 0)
	g.Revision, g.Cutoff = 1, starling.CutoffAll
	equal(t, "in the next wave", count(), starling.Counts{Target: 2, Staged: 1, Due: 2})
	g.Generation.Sequence++
	equal(t, "for the next release", count(), starling.Counts{Target: 2, Due: 2})
}

func TestCordonedAndAbsentMachinesAreCountedApart(t *testing.T) {
	l, g := newMixedRegion(t), activeGoal("web", 1)
	g.Deploy.Targets = "zone == a"
	equal(t, "counts", l.board.CountForDeployment(g, l.Now).Counts, starling.Counts{
		Target: 2, Due: 2, Cordoned: 1, Absent: 1, AbsentSamples: []starling.MachineName{{Node: "a2", Region: "east"}},
	})
}
