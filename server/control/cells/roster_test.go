package cells

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAMachineIsAliveOnlyByAReportOfARosterThatHasIt(t *testing.T) {
	l := newLeader(t, "a0", "a1")
	r := l.report("a0 a1")
	l.record(r)
	l.remove("a1")
	l.join("a2") // in the same slot
	l.wait(0)
	equal(t, "by the old report", l.board.Chosen(starling.Selector{}), []string{"a0"})
	equal(t, "a2 when that has expired", l.board.PresenceOf(l.machine("a2"), l.Now.Add(11*time.Second)), Down)
	equal(t, "the caller's report", r.Alive, starling.Slots{0b11})
	l.hear("a0 a2")
	l.join("a3")
	l.wait(0)
	equal(t, "by a later report", l.board.Chosen(starling.Selector{}), []string{"a0", "a2"})
}

func TestANewMachineInheritsNothingFromTheLostOneInItsSlot(t *testing.T) {
	l, g := newLeader(t, "a0", "a1", "a2"), activeGoal("web", 1)
	l.hear("a0 a1 a2")
	app := reportOn(g, starling.Counts{})
	app.LastKnown.Healthy = l.slots("a1")
	first, second := l.report("a0 a2", app), l.report("a0", app)
	first.Suspected, second.Suspected, second.Left = l.slots("a1"), l.slots("a1"), l.slots("a2")
	l.record(first)
	l.remove("a1")
	l.join("a3")
	for _, r := range []rpc.CellReport{first, second} { // the speaker still has the old roster
		l.record(r)
		got := l.board.CountForDeployment(g, l.Now)
		equal(t, "awaited", got.Awaited, []string{"a3"})
		equal(t, "faults", got.Faults, nil)
	}
}

func TestTheGracePeriodOfALostMachine(t *testing.T) {
	for name, c := range map[string]struct {
		deploy starling.DeploySpec
		want   time.Duration
	}{
		"by default":             {starling.DeploySpec{}, 20 * time.Second},
		"with a long deadline":   {starling.DeploySpec{Deadline: starling.Duration(time.Hour)}, 20 * time.Second},
		"a third of a short one": {starling.DeploySpec{Deadline: starling.Duration(9 * time.Second)}, 3 * time.Second},
		"an upgrade may revert":  {starling.DeploySpec{Upgrade: true}, 200 * time.Second},
	} {
		l, g := newLeader(t, "a0", "a1"), activeGoal("web", 1)
		g.Deploy = c.deploy
		l.hear("a0 a1")
		r := l.report("a0")
		r.Suspected = l.slots("a1")
		l.record(r)
		l.wait(c.want - 1)
		l.record(r)
		equal(t, name+": absent before its end", l.board.CountForDeployment(g, l.Now).Counts.Absent, 0)
		l.wait(1)
		equal(t, name+": absent at its end", l.board.CountForDeployment(g, l.Now).Counts.Absent, 1)
	}
}

func TestTheGracePeriodEndsWhenAShutdownBecomesKnown(t *testing.T) {
	l := newLeader(t, "a0", "a1")
	l.hear("a0 a1")
	l.hear("a0")
	r := l.report("a0")
	r.Left = l.slots("a1")
	l.record(r)
	equal(t, "absent", l.board.CountForDeployment(activeGoal("web", 1), l.Now).Counts.Absent, 1)
}

func TestTheGracePeriodOfASilentCellStartsWhenItsReportExpires(t *testing.T) {
	l, g := newLeader(t, "a0"), activeGoal("web", 1)
	g.Deploy.Upgrade = true
	l.hear("a0")
	l.wait(210*time.Second - 1)
	equal(t, "absent before 210 s", l.board.CountForDeployment(g, l.Now).Counts.Absent, 0)
	l.wait(1)
	equal(t, "absent after 210 s", l.board.CountForDeployment(g, l.Now).Counts.Absent, 1)
}
