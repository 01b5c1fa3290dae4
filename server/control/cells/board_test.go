package cells

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// leader is a board that hears the reports which a test writes. A machine's zone is its name without the number, and
// each zone has one cell: a0 and a1 are in c1, b0 is in c2.
type leader struct {
	*teststate.Region
	t     *testing.T
	board *Board
}

// newLeader begins a term in a region that has the named machines.
func newLeader(t *testing.T, names ...string) *leader {
	l := &leader{Region: teststate.New(t), t: t}
	l.join(names...)
	l.board = NewBoard("east", l.Now)
	l.wait(0)
	return l
}

// newMixedRegion has a machine in each state: a0 and a1 are active, a2 is absent, a3 has been removed, a4 is cordoned,
// a5 is drained, and a6 is drained and absent. The cell of b0 has not reported. The report still shows the slot of a3.
func newMixedRegion(t *testing.T, apps ...rpc.CellApp) *leader {
	l := newLeader(t, "a1", "a0", "a2", "a3", "a4", "a5", "a6", "b0")
	r := l.report("a0 a1 a3 a4 a5", apps...)
	l.remove("a3")
	l.commit(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "a4", Standing: starling.StandingDraining, Cordon: true})
	l.commit(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "a5", Standing: starling.StandingDraining})
	l.commit(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "a6", Standing: starling.StandingDraining})
	l.wait(0)
	r.Version = l.report("a0").Version
	l.record(r)
	return l
}

func (l *leader) commit(kind raftfsm.Type, payload any) {
	l.t.Helper()
	if err := l.Apply(kind, payload); err != nil {
		l.t.Fatal(err)
	}
}

func (l *leader) join(names ...string) {
	for _, name := range names {
		zone, cellMax := strings.TrimRight(name, "0123456789"), 1 // which opens a cell
		if slices.ContainsFunc(l.FSM.View().Cells(), func(c *starling.Cell) bool { return c.Zone == zone }) {
			cellMax = starling.MaxCellMachines
		}
		l.Register(name, zone, "", cellMax)
	}
}

// enrol adds a machine to the cell of zone a, with what a join token grants.
func (l *leader) enrol(name string, token starling.JoinToken) {
	l.t.Helper()
	token.ID = "oidc:test"
	l.commit(raftfsm.TypeMachineEnrol, raftfsm.MachineEnrol{
		Name: name, Zone: "a", Gossip: name + ":1", Key: starling.DigestOf([]byte(name)), Max: 100, Grant: &token,
	})
}

func (l *leader) remove(name string) {
	l.t.Helper()
	l.commit(raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: name})
}

func (l *leader) machine(name string) *starling.Machine {
	m, _ := l.FSM.View().Machine(name)
	return m
}

func (l *leader) slots(names string) (s starling.Slots) {
	for name := range strings.FieldsSeq(names) {
		s.Set(l.machine(name).Slot)
	}
	return s
}

// wait lets time pass, and has the board read the roster.
func (l *leader) wait(d time.Duration) {
	l.Now = l.Now.Add(d)
	l.board.Refresh(l.FSM.View(), nil, l.Now)
}

// report returns a report in which the first of the live machines is the speaker.
func (l *leader) report(alive string, apps ...rpc.CellApp) rpc.CellReport {
	speaker := l.machine(strings.Fields(alive)[0])
	c, _ := l.FSM.View().Cell(speaker.Cell)
	return rpc.CellReport{Cell: c.Name, Version: c.Version, Relay: starling.Node{Name: speaker.Name}, Gossip: speaker.Name + ":1", Alive: l.slots(alive), Apps: apps}
}

func (l *leader) record(r rpc.CellReport) Receipt {
	l.t.Helper()
	receipt, err := l.board.Record(l.FSM.View(), r, l.Now)
	if err != nil {
		l.t.Fatal(err)
	}
	return receipt
}

func (l *leader) hear(alive string, apps ...rpc.CellApp) Receipt {
	l.t.Helper()
	return l.record(l.report(alive, apps...))
}

// reportOn returns a cell's report on the present revision of a goal.
func reportOn(g *starling.Goal, counts starling.Counts) rpc.CellApp {
	return rpc.CellApp{App: g.App, Generation: g.Generation, Revision: g.Revision, Counts: counts}
}

func mustSelector(t *testing.T, text string) starling.Selector {
	t.Helper()
	sel, err := starling.StoredSelector(text)
	if err != nil {
		t.Fatal(err)
	}
	return sel
}

// equal compares values as they print, so that an empty list equals nil.
func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if g, w := fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want); g != w {
		t.Errorf("%s:\n got %s\nwant %s", what, g, w)
	}
}

func TestAReportIsNewsIfItsMembersOrAppsDiffer(t *testing.T) {
	l := newLeader(t, "a0", "a1")
	equal(t, "the first", l.hear("a0").News, true)
	equal(t, "a repetition", l.hear("a0").News, false)
	equal(t, "another member", l.hear("a0 a1").News, true)
	equal(t, "another app", l.hear("a0 a1", rpc.CellApp{App: "web"}).News, true)
}

func TestASpeakerLearnsTheAddressesOfSpeakersThatItDoesNotSee(t *testing.T) {
	names := []string{"a5", "a4", "a3", "a2", "a1", "a0"}
	l := newLeader(t, names...)
	for _, name := range names {
		l.hear(name)
	}
	equal(t, "seeds", l.hear("a0 a1").Seeds, []string{"a2:1", "a3:1", "a4:1", "a5:1"})
}

func TestARelayIsListedForTenSeconds(t *testing.T) {
	l := newLeader(t, "a0", "a1")
	l.hear("a1 a0")
	equal(t, "after 10 s", l.board.RelaysOf("c1", l.Now.Add(10*time.Second)), []starling.Node{{Name: "a1"}})
	equal(t, "later", l.board.RelaysOf("c1", l.Now.Add(10*time.Second+1)), nil)
	equal(t, "of an unknown cell", l.board.RelaysOf("c9", l.Now), nil)
}

func TestAStallOfTheLeaderEndsNoWait(t *testing.T) {
	l := newLeader(t, "a0", "a1", "b0")
	l.hear("a0 a1")
	l.join("a2")
	l.hear("a0")
	l.board.Stalled(l.Now.Add(time.Minute), time.Minute)
	l.wait(time.Minute)
	equal(t, "the wait for b0's cell is over", l.board.Known(l.Now), false)
	equal(t, "sums", l.board.Sums(l.Now), Sums{Cells: 2, Silent: 1, Machines: 4, Alive: 1, Heard: 2})
	equal(t, "targets, with the lost a1 and the new a2", l.board.CountForDeployment(activeGoal("web", 1), l.Now).Counts.Target, 3)
}
