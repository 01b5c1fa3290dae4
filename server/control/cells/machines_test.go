package cells

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyLiveActiveMachinesAreChosen(t *testing.T) {
	l := newMixedRegion(t)
	l.hear("b0")
	equal(t, "in zone a", l.board.Chosen(mustSelector(t, "zone == a")), []string{"a0", "a1"})
}

func TestASurveyVisitsActiveMachinesAndTakesNewOnesAsAliveFor30Seconds(t *testing.T) {
	l := newMixedRegion(t)
	l.join("b1")
	l.wait(0)
	for after, newIsAlive := range map[time.Duration]bool{30*time.Second - 1: true, 30 * time.Second: false} {
		alive := map[string]bool{}
		l.board.EachMachine(l.Now.Add(after), func(n *starling.Node) { alive[n.Name] = n.Alive })
		equal(t, after.String(), alive, map[string]bool{"a0": true, "a1": true, "a2": false, "b0": false, "b1": newIsAlive})
	}
}
