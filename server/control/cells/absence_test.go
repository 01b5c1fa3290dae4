package cells

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ephemeralCell has machines m0 to m5 in slots 0 to 5, which are removed after five minutes.
type ephemeralCell struct{ *leader }

func newEphemeralCell(t *testing.T) *ephemeralCell {
	c := &ephemeralCell{newLeader(t)}
	for i := range 6 {
		c.enrol(fmt.Sprint("m", i), starling.JoinToken{RemoveAfter: starling.Duration(5 * time.Minute)})
	}
	c.expect("", time.Minute, 0b111111, 0)
	return c
}

// expect lets m0 report for a time, unless nobody is alive, and compares the machines that have expired by then.
func (c *ephemeralCell) expect(want string, d time.Duration, alive, left byte) {
	c.t.Helper()
	v := c.FSM.View()
	cell, got := v.Cells()[0], ""
	for start, end := c.Now, c.Now.Add(d); c.Now.Before(end); c.Now = c.Now.Add(2 * time.Second) {
		if c.Now.Sub(start) > 10*time.Minute && end.Sub(c.Now) > 10*time.Minute { // the middle of a long wait needs few samples
			c.Now = c.Now.Add(4 * time.Minute)
		}
		c.board.Refresh(v, nil, c.Now)
		report := rpc.CellReport{Cell: cell.Name, Version: cell.Version, Relay: starling.Node{Name: "m0"}, Alive: starling.Slots{alive}, Left: starling.Slots{left}}
		if alive != 0 {
			if _, err := c.board.Record(v, report, c.Now); err != nil {
				c.t.Fatal(err)
			}
		}
		got = ""
		for _, m := range c.board.Expired(c.Now) {
			got += m.Name
		}
	}
	if absent, _ := c.board.Absent(c.Now); got != want || len(absent) > 0 {
		c.t.Errorf("expired: %q, want %q; warned of: %v", got, want, absent)
	}
}

func (c *ephemeralCell) gone(name string, addressReused bool) bool {
	return c.board.Gone(c.machine(name), addressReused, c.Now)
}

func TestEphemeralMachinesExpire(t *testing.T) {
	c := newEphemeralCell(t)
	c.expect("", leaveGrace-5*time.Second, 0b001111, 0b100000)
	c.expect("m5", 4*time.Minute, 0b001111, 0b100000)
	if c.gone("m3", true) || !c.gone("m4", false) {
		t.Error("only the name of a dead machine is free")
	}
	c.expect("m4m5", time.Minute, 0b001111, 0b100000)
	c.expect("", time.Minute, 0b111111, 0)
	c.expect("", 4*time.Minute, 0b101111, 0) // its absence starts again
	c.expect("m1m2m3m4m5", time.Minute, 0b000001, 0b111110)
}

func TestAPartitionRemovesNoEphemeralMachines(t *testing.T) {
	for alive, lost := range map[byte]string{0: "m0m1m2m3m4m5", 0b000011: "m2m3m4m5"} {
		c := newEphemeralCell(t)
		c.expect("", 12*time.Hour, alive, 0)
		if c.gone("m5", false) || !c.gone("m5", true) {
			t.Error("during a partition, a name is free only if its address is reused")
		}
		c.expect("", 4*time.Minute, 0b011111, 0) // m5 is late to return
		c.expect("", time.Minute, 0b111111, 0)
		c.expect(lost, partitionHold+time.Minute, alive, 0)
	}
}

func TestACellThatShutsDownAsAWholeIsRemoved(t *testing.T) {
	c := newEphemeralCell(t)
	for m := range c.FSM.View().Machines("m0") {
		c.board.Leaving(m, c.Now)
	}
	c.expect("m1m2m3m4m5", time.Minute, 0, 0)
}

func TestAnUnreachableMachineIsNotAbsent(t *testing.T) {
	c := newEphemeralCell(t)
	for range 10 {
		c.board.Registered("m5", true, c.Now)
		c.expect("", time.Minute, 0b011111, 0)
	}
	if got := c.board.Unreachable(c.Now); !slices.Equal(got, []string{"m5"}) || c.gone("m5", true) {
		t.Errorf("unreachable: %v", got)
	}
	equal(t, "two minutes after it last said so", c.board.Unreachable(c.Now.Add(time.Minute)), nil)
	c.expect("m5", 8*time.Minute, 0b011111, 0)
}

func TestAStallOfTheLeaderIsNoPartOfAnAbsence(t *testing.T) {
	c := newEphemeralCell(t)
	c.expect("", 3*time.Minute, 0b011111, 0)
	c.Now = c.Now.Add(time.Hour)
	c.board.Stalled(c.Now, time.Hour)
	c.expect("", time.Minute, 0b011111, 0)
	c.expect("m5", 2*time.Minute, 0b011111, 0)
}

func TestActiveMachinesAreAbsentOnceAllCellsHadTimeToReport(t *testing.T) {
	l := newMixedRegion(t)
	if names, known := l.board.Absent(l.Now.Add(10 * time.Second)); known || names != nil {
		t.Errorf("after 10 s: %v, known: %t", names, known)
	}
	if names, known := l.board.Absent(l.Now.Add(11 * time.Second)); !known || !slices.Equal(names, []string{"a2", "b0"}) {
		t.Errorf("after 11 s: %v, known: %t", names, known)
	}
}

func TestOnlyMachinesOfCellsThatReportAreUnseen(t *testing.T) {
	l := newMixedRegion(t)
	if got := l.board.Unseen(); !slices.Equal(got, []*starling.Machine{l.machine("a2"), l.machine("a6")}) {
		t.Errorf("unseen: %+v", got)
	}
}
