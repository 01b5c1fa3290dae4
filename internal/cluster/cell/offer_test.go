package cell

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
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

// placedBrains returns the brains of a cell whose members have the feed of index 1, by name.
func placedBrains(now time.Time, n int) (map[string]*Brain, *View) {
	nodes := make([]starling.Node, n)
	for i := range nodes {
		nodes[i] = starling.Node{Name: fmt.Sprintf("m%04d", i), Alive: true}
	}
	view, brains := NewView("c1", nodes, nil, nil), map[string]*Brain{}
	for _, node := range nodes {
		b := NewBrain(node, 1, &rpc.Feed{Index: 1})
		b.Step(now, Placed{Place: Place{Cell: "c1", Servers: []string{"s1"}}, View: view})
		b.rest()
		brains[node.Name] = b
	}
	return brains, view
}

func TestRelaysOfferToEachRootOnceAndSpareTheSpeaker(t *testing.T) {
	now := time.Now()
	brains, view := placedBrains(now, treeFanOut)
	offers := map[string][]string{}
	for _, relay := range view.Relays() {
		for _, e := range brains[relay].Step(now, ServerSaid{Feed: &rpc.Feed{Index: 2}}) {
			if offer, ok := e.(Offer); ok {
				offers[offer.To.Name] = append(offers[offer.To.Name], relay)
			}
		}
	}
	for name := range brains {
		if by := offers[name]; !slices.Contains(view.Relays(), name) && (len(by) != 1 || by[0] == view.Speaker()) {
			t.Errorf("%s gets offers from %v; the relays are %v", name, by, view.Relays())
		}
	}
}

func TestOfferComesBeforeGossipAndWaitsForNoRequest(t *testing.T) {
	now := time.Now()
	brains, view := placedBrains(now, 120)
	b := brains["m0119"]
	asks := func(after time.Duration, ev Event) (out []AskPeer) {
		for _, e := range b.Step(now.Add(after), ev) {
			if ask, ok := e.(AskPeer); ok {
				out = append(out, ask)
			}
		}
		return out
	}
	if early := append(asks(0, Heard{Index: 2}), asks(offerLead-1, Tick{})...); len(early) > 0 || b.rank >= 0 {
		t.Fatalf("a member of rank %d asks before an offer could arrive: %+v", b.rank, early)
	}
	if late := asks(offerLead+fetchSpread, Tick{}); len(late) != 1 || late[0].Offered {
		t.Fatalf("without an offer it asks %+v", late)
	}
	if taken := asks(2*time.Second, Offered{By: view.Speaker(), Index: 2}); len(taken) != 1 || !taken[0].Offered {
		t.Errorf("while that request is open, an offer leads to %+v", taken)
	}
}

func TestSpeakerPullsOnlyOnceItsOwnMachineHasReported(t *testing.T) {
	for reported, wantAfter := range map[bool]time.Duration{true: pullAfter, false: rpc.MaxQuietFetch} {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t)
			defer w.close()
			rollout(w, "c1", 3)
			speaker, g := w.speaker("c1"), goalOf("web", 9)
			g.Generation.Sequence++
			w.tell(50, "s1/1", g)
			if reported {
				say(g, starling.MachineFetching, speaker)
			}
			began := time.Now()
			pulled := func() bool {
				speaker.mu.Lock()
				defer speaker.mu.Unlock()
				return slices.ContainsFunc(speaker.brain.speaker.tally.apps["web"].awaited, func(e *entry) bool { return e.pulledAt.After(began) })
			}
			w.await(time.Minute, "a pull", pulled)
			if took := time.Since(began); took < wantAfter || took > wantAfter+time.Second {
				t.Errorf("own report: %t; the first pull came after %s", reported, took)
			}
		})
	}
}
