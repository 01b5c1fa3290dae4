package control

import (
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// A region whose leader has stalled votes for nobody until it has listened for as long as any.
func TestAStalledLeaderTakesNobodyOver(t *testing.T) {
	const after = 12 * time.Second
	at := time.Unix(1_700_000_000, 0)
	v := teststate.ThreeRegions(t, at)
	r := NewLeaderState(LeaderConfig{Region: "a", Replicas: 1, TakeoverAfter: after, Term: "s1/1"}, at)
	r.Stalls.Watch(at)
	hear := func() {
		r.Ran(at)
		for _, name := range []string{"b", "c"} {
			r.Election.Heard(v, name, nil, at)
		}
	}
	for range 2 * int(after/time.Second) {
		at = at.Add(time.Second / 2)
		hear()
	}
	at = at.Add(2 * after)
	r.Ran(at)
	if vote, due := r.Election.Due(v, at); due {
		t.Errorf("it campaigns at once: %+v", vote)
	}
	// The epochs of c are two above those of a. Any other epoch is refused regardless of the time.
	request := raftfsm.Vote{Lost: "b", Candidate: "c", Regions: v.KnownRegions(), Epoch: v.NextEpoch("b") + 2}
	if err := r.Election.May(v, request, at); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("it would vote at once: %v", err)
	}
	for range 4 * int(after/time.Second) { // silence that it has listened to is silence
		at = at.Add(time.Second / 2)
		r.Ran(at)
	}
	if _, due := r.Election.Due(v, at); !due {
		t.Error("it never campaigns")
	}
	if err := r.Election.May(v, request, at); err != nil {
		t.Errorf("it never votes: %v", err)
	}
}

func TestAStallOfTheLeaderIsNobodysSilence(t *testing.T) {
	w := newWorld(t, 1)
	w.addRegion("west", 0)
	w.breakWorker("")
	w.leader.Stalls.Watch(w.Now)
	w.skip(time.Minute)
	w.leader.Ran(w.Now)
	west, _ := w.leader.Dirs.Status("west", w.Now)
	relays, broken := w.leader.Cells.RelaysOf(w.view().Cells()[0].Name, w.Now), w.leader.Workers.Broken("east", w.Now)
	if !west.Seen || len(relays) != 1 || len(broken) > 0 {
		t.Errorf("west is seen: %t; relays %v; broken workers %v", west.Seen, relays, broken)
	}
}
