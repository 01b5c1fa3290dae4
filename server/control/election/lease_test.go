package election

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/raftfsm"
)

// Region b wins an election, but commits its takeover only after c has won the next one. The echoes that b
// holds are recent, but older than its claim.
func TestALateTakeoverGetsNoLeaseFromEarlierEchoes(t *testing.T) {
	p := newPlay(t, 1, 5)
	p.heal(p.regions[0])
	b, c, d, e := p.regions[1], p.regions[2], p.regions[3], p.regions[4]
	talk := func(rs ...*player) {
		for _, r := range rs {
			for _, o := range rs {
				if r != o {
					r.hear(o, o.leader.Standing(o.fsm.View(), o.now()))
					o.leader.Echoed(r.name, r.leader.Echo(r.fsm.View(), o.name), 0)
				}
			}
		}
	}
	elect := func(rs ...*player) raftfsm.Takeover {
		vote := rs[0].voteForLineA()
		tk := raftfsm.Takeover{From: "a", Epoch: vote.Epoch}
		for _, r := range rs {
			if err := r.leader.Promise(r.fsm.View(), vote, r.now()); err != nil {
				t.Fatal(err)
			}
			if err := r.apply(raftfsm.TypeVote, vote).Err; err != nil {
				t.Fatal(err)
			}
			tk.Votes = append(tk.Votes, r.name)
		}
		return tk
	}
	p.at += 2 * playAfter
	late := elect(b, c, d)
	p.at += 2 * playAfter
	talk(b, c, d, e)
	if err := c.apply(raftfsm.TypeTakeover, elect(c, d, e)).Err; err != nil {
		t.Fatal(err)
	}
	p.at += time.Second
	talk(c, d, e)
	if err := b.apply(raftfsm.TypeTakeover, late).Err; err != nil {
		t.Fatal(err)
	}
	b.leader.Standing(b.fsm.View(), b.now()) // an answer that is lost
	if b.acts() || !c.acts() {
		t.Errorf("b acts: %v, c acts: %v; want only c", b.acts(), c.acts())
	}
}
