package cells

import (
	"reflect"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPresence(t *testing.T) {
	l := newLeader(t, "a0", "a1", "a2", "b0", "c0", "c1")
	l.hear("a0 a1")
	l.hear("b0")
	l.join("d0")
	for name, c := range map[string]struct {
		machine string
		after   time.Duration
		want    Presence
	}{
		"a report holds for 10 s":                  {"a1", 10 * time.Second, Present},
		"a machine that it omits is down":          {"a2", 0, Down},
		"also when the cell is silent":             {"a2", 11 * time.Second, Down},
		"others wait for the next speaker":         {"a1", 10*time.Second + 1, NotKnownYet},
		"until 30 s after the report":              {"a1", 30 * time.Second, Down},
		"a single machine has no next speaker":     {"b0", 11 * time.Second, Down},
		"a cell may not have found the new leader": {"c0", 30*time.Second - 1, NotKnownYet},
		"for 30 s":                          {"c0", 30 * time.Second, Down},
		"the board may not know a new cell": {"d0", 0, NotKnownYet},
	} {
		equal(t, name, l.board.PresenceOf(l.machine(c.machine), l.Now.Add(c.after)), c.want)
	}
	equal(t, "a machine without a cell", l.board.PresenceOf(&starling.Machine{Name: "revoked"}, l.Now), Down)
	l.wait(10 * time.Second)
	equal(t, "when the report has just been dropped", l.board.PresenceOf(l.machine("a1"), l.Now), NotKnownYet)
}

func TestCordonedMachinesAreInServiceAndDrainedOnesAreNoTargets(t *testing.T) {
	l := newMixedRegion(t)
	for targets, want := range map[string]struct{ has, outOfService bool }{
		"zone == a":  {has: true},
		"name == a2": {has: true, outOfService: true}, // absent
		"name == a4": {has: true},                     // cordoned
		"name == a5": {outOfService: true},            // drained
		"zone == x":  {},
	} {
		sel := mustSelector(t, targets)
		equal(t, targets+": has targets", l.board.HasTargets("c1", sel), want.has)
		equal(t, targets+": out of service", l.board.AllOutOfService(sel), want.outOfService)
	}
	equal(t, "an unknown cell has targets", l.board.HasTargets("c9", starling.Selector{}), false)
}

func TestServingListsEachSpeakerOfASplitCell(t *testing.T) {
	l := newLeader(t, "a0", "a1", "a2")
	l.hear("a0 a1", rpc.CellApp{App: "web", Serving: 7, Unheard: 1})
	l.hear("a2")
	want := map[string]ServingCell{"c1": {Alive: l.slots("a0 a1 a2"), Speakers: map[string]ServingSpeaker{
		"a0": {Node: starling.Node{Name: "a0"}, Serving: 7, Unheard: 1, Others: l.slots("a2")},
		"a2": {Node: starling.Node{Name: "a2"}, Omitted: true, Others: l.slots("a0 a1")},
	}}}
	got := l.board.Serving("web")
	l.remove("a1") // which must not change the result
	l.wait(0)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
