package election

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// mixReleases lets each region run 0.4.0, 0.5.0 or this code.
func (p *play) mixReleases() {
	for _, r := range p.regions {
		r.release = []string{"0.4.0", "0.5.0", ""}[p.rnd.Intn(3)]
		p.say("%s runs %q", r.name, r.release)
	}
}

// upgrade restarts the regions of earlier releases with this code.
func (p *play) upgrade() {
	for _, r := range p.regions {
		if r.release != "" {
			r.release = ""
			r.elect()
		}
	}
}

// hear takes in an answer, and adopts the floors that the region's release does:
// 0.4.0 adopts none, and 0.5.0 those that too many regions have echoed for a lower claim to get a majority.
func (r *player) hear(o *player, st *rpc.Standing) {
	s := r.leader
	if r.release == "0.5.0" {
		for _, c := range st.Claims {
			var floors []uint64
			for _, x := range r.p.regions {
				floors = append(floors, s.echoes[x.name].Floors[c.Line])
			}
			slices.Sort(floors)
			s.adopted[c.Line] = max(s.adopted[c.Line], floors[len(floors)/2])
		}
	}
	if r.release != "" {
		s.after = 0 // turns off adoptFloor, and nothing else in Heard
	}
	s.Heard(r.fsm.View(), o.name, st, r.now())
	s.after = playAfter
}

// playAfterReturn returns a calm play in which region a was taken over and has returned, so that
// it and its successor both claim its line. The remaining regions claim only their own.
func playAfterReturn(t *testing.T, regions int) (p *play, successor *player, others []*player) {
	t.Helper()
	p = newPlay(t, 1, regions)
	p.restart(p.regions[:1])
	successor = p.regions[slices.IndexFunc(p.regions, (*player).acts)]
	if successor == p.regions[0] {
		t.Fatal("no region has taken over")
	}
	return p, successor, slices.DeleteFunc(slices.Clone(p.regions[1:]), (*player).acts)
}

// voteForLineA returns what the region would ask for to take over a's line.
func (r *player) voteForLineA() raftfsm.Vote {
	v := r.view()
	return raftfsm.Vote{Lost: "a", Epoch: v.NextEpoch("a"), Candidate: r.name, Regions: v.KnownRegions(), Mirror: r.p.regions[0].index}
}

// abandonElection commits the regions' votes for the first of them, which never takes over.
func (p *play) abandonElection(voters ...*player) {
	vote := voters[0].voteForLineA()
	for _, r := range voters {
		for vote.Epoch <= r.view().Floor("a") {
			vote.Epoch += raftfsm.MaxRegions
		}
	}
	for _, r := range voters {
		p.say("%s votes in epoch %d, which is abandoned", r.name, vote.Epoch)
		if err := r.apply(raftfsm.TypeVote, vote).Err; err != nil {
			p.t.Fatal(err)
		}
	}
}

// Neither the successor nor the returned region has voted, and too few others are left for a lease.
func TestSuccessorRecoversFromAnAbandonedElection(t *testing.T) {
	testenv.Integration(t)
	for name, c := range map[string]struct {
		regions, voted, down int
		returned, successor  string // their releases
	}{
		"three of five voted":                {regions: 5, voted: 3},
		"two of five voted, one is down":     {regions: 5, voted: 2, down: 1},
		"one of five voted, two are down":    {regions: 5, voted: 1, down: 2},
		"one of four voted, one is down":     {regions: 4, voted: 1, down: 1},
		"one of seven voted, three are down": {regions: 7, voted: 1, down: 3},
		"the returned region runs 0.4.0":     {regions: 5, voted: 2, down: 1, returned: "0.4.0"},
		"the successor runs 0.5.0":           {regions: 5, voted: 2, down: 1, successor: "0.5.0"},
	} {
		t.Run(name, func(t *testing.T) {
			p, successor, others := playAfterReturn(t, c.regions)
			p.regions[0].release, successor.release = c.returned, c.successor
			before := p.epoch
			p.abandonElection(others[:c.voted]...)
			p.restart(others[c.voted:][:c.down])
			if p.epoch <= before {
				t.Errorf("the home still acts in epoch %d", p.epoch)
			}
		})
	}
}

func TestAHomeWithAMajorityOutlastsAnAbandonedElection(t *testing.T) {
	testenv.Integration(t)
	p, successor, others := playAfterReturn(t, 5)
	before := p.epoch
	p.abandonElection(others[0])
	p.heal(others[1])
	// New leaders hear the voter before they have heard all who support the home.
	for range 8 {
		p.regions[0].elect()
		others[2].elect()
		p.run(playAfter / 2)
	}
	p.run(2 * playAfter)
	if !successor.acts() || p.epoch != before {
		t.Errorf("%s acts: %v; the epoch went from %d to %d", successor.name, successor.acts(), before, p.epoch)
	}
}

func TestARegionRefusesAVoteBelowAnAdoptedEpoch(t *testing.T) {
	began := time.Unix(1_700_000_000, 0)
	v, e := teststate.ThreeRegions(t, began), New("a", "s1/1", time.Minute, began)
	// Each candidate has its own epochs; those of c are two above those of a.
	older := raftfsm.Vote{Lost: "b", Candidate: "c", Epoch: v.NextEpoch("b") + 2, Regions: v.KnownRegions()}
	adopted := older
	adopted.Epoch += raftfsm.MaxRegions
	now := began.Add(time.Minute)
	if err := e.May(v, older, now); err != nil {
		t.Fatalf("before others have voted: %v", err)
	}
	for _, region := range []string{"c", "b"} {
		e.Echoed(region, &rpc.Echo{Stamp: e.Standing(v, now).Stamp, Floors: map[string]uint64{"b": adopted.Epoch}}, 0)
		e.Heard(v, region, nil, now)
	}
	if err := e.May(v, older, now); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("a dry run in an older epoch: %v", err)
	}
	if err := e.Promise(v, older, now); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("a vote in an older epoch: %v", err)
	}
	if err := e.Promise(v, adopted, now); err != nil {
		t.Errorf("a vote in the adopted epoch: %v", err)
	}
}
