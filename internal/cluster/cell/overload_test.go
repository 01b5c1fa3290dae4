package cell

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSlowSpeakerGetsFewerProgressReports(t *testing.T) {
	nodes := []starling.Node{{Name: "a", Alive: true}, {Name: "b", Alive: true}}
	view := NewView("c1", nodes, nil, nil)
	self := nodes[0]
	if view.Speaker() == self.Name {
		self = nodes[1]
	}
	b, now := NewBrain(self, 1, nil), time.Now()
	b.Step(now, Placed{Place: Place{Cell: "c1"}, View: view})
	var sent SendReports
	report := func(state starling.MachineState, chunks int) (posted bool) {
		for _, e := range b.Step(now, Reported{[]starling.MachineReport{{Node: self.Name, App: "web", State: state, ChunksDone: chunks}}}) {
			if s, ok := e.(SendReports); ok {
				sent, posted = s, true
			}
		}
		return posted
	}
	answerAfter := func(d time.Duration) {
		now = now.Add(d)
		b.Step(now, ReportsTaken{Sent: sent})
		now = now.Add(time.Second)
	}
	if !report(starling.MachineFetching, 1) {
		t.Fatal("the first report is not posted")
	}
	answerAfter(time.Millisecond)
	if !report(starling.MachineFetching, 2) {
		t.Fatal("progress is withheld from a fast speaker")
	}
	answerAfter(500 * time.Millisecond)
	if report(starling.MachineFetching, 3) {
		t.Fatal("progress is posted to a slow speaker at once")
	}
	if !report(starling.MachineStaged, 4) {
		t.Error("a change of state waits")
	}
}
