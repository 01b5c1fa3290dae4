package cell

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestASmallCellWaitsForNoGossip(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all := w.add("c1", 8)
		w.tell(11, "s1/1", goalOf("web", 1))
		time.Sleep(10 * time.Second)
		g := goalOf("web", 2)
		w.tell(12, "s1/1", g)
		time.Sleep(time.Millisecond)
		if !knows(all, 12) {
			t.Fatal("some wait for the gossip")
		}
		say(g, starling.MachineHealthy, all...)
		time.Sleep(5 * time.Millisecond)
		if sum, _ := w.picture("web"); sum.Counts.Healthy != len(all) {
			t.Errorf("the leader knows %+v", sum.Counts)
		}
	})
}

func TestOffersReachALargeCellWithTwoCallsEach(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all := w.add("c1", 4*treeFanOut)
		w.tell(11, "s1/1", goalOf("web", 1))
		time.Sleep(10 * time.Second)
		asksOf := func(do func()) int {
			w.mu.Lock()
			w.count.asks = 0
			w.mu.Unlock()
			do()
			time.Sleep(gossipAfter / 2)
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.count.asks
		}
		plain := all[slices.IndexFunc(all, func(m *machine) bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.brain.rank < 0
		})]
		for by, want := range map[string]int{"stranger": 0, w.speaker("c1").conf.Node.Name: 1} {
			if n := asksOf(func() { must(plain.answer(t.Context(), by, rpc.FeedCursor{Index: 1 << 60})) }); n != want {
				t.Errorf("a wrong offer of %s costs %d questions, want %d", by, n, want)
			}
		}
		if n := asksOf(func() { w.tell(12, "s1/1", goalOf("web", 2)) }); n > 2*len(all)+rpc.CellRelays*(treeFanOut+rpc.CellRelays) || !knows(all, 12) {
			t.Errorf("%d calls ahead of the gossip; all have the goals: %t", n, knows(all, 12))
		}
	})
}

func TestMemberWithoutACellSchedulesNothing(t *testing.T) {
	b := NewBrain(starling.Node{Name: "m"}, 1, nil)
	b.Step(time.Now(), Reported{[]starling.MachineReport{{App: "web", Node: "m"}}})
	if next := b.Next(); !next.IsZero() {
		t.Errorf("a tick is due at %s, and would do nothing", next)
	}
}
