package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/raftfsm"
)

func TestNoRegionIsTakenOverWithoutTakeoverAfter(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	v := viewOfThreeRegions(t, start)
	vote := raftfsm.Vote{Lost: "b", Candidate: "a", Regions: []string{"a", "b", "c"}, Epoch: v.NextEpoch("b")}
	for after, want := range map[time.Duration]bool{0: false, time.Hour: true} {
		r, at := NewLeaderState(LeaderConfig{Region: "a", Replicas: 1, TakeoverAfter: after, Term: "s1/1"}, start), start
		r.Election.Heard(v, "b", nil, at)
		at = at.Add(24 * time.Hour)
		r.Election.Heard(v, "c", nil, at)
		_, due := r.Election.Due(v, at)
		if err := r.Election.Promise(v, vote, at); due != want || (err == nil) != want {
			t.Errorf("takeover_after %s: campaigns: %t, votes: %v", after, due, err)
		}
	}
}
