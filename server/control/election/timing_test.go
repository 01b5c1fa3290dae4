package election

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestARegionObjectsToATakeoverForTakeoverAfterOrTenSeconds(t *testing.T) {
	began := time.Unix(1_700_000_000, 0)
	v, heard := teststate.ThreeRegions(t, began), began.Add(time.Hour)
	// Each candidate has its own epochs; those of c are two above those of a.
	vote := raftfsm.Vote{Lost: "b", Candidate: "c", Epoch: v.NextEpoch("b") + 2, Regions: v.KnownRegions()}
	for setting, want := range map[time.Duration]time.Duration{0: 10 * time.Second, time.Minute: time.Minute} {
		e := New("a", "s1/1", setting, began)
		e.Heard(v, "b", nil, heard)
		if err := e.May(v, vote, heard.Add(want-time.Millisecond)); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("takeover_after %s, just before %s: %v", setting, want, err)
		}
		if err := e.May(v, vote, heard.Add(want)); err != nil {
			t.Errorf("takeover_after %s, after %s: %v", setting, want, err)
		}
	}
}

func TestANewLeaderIsUnavailableUntilAMajorityHasHeardIt(t *testing.T) {
	at := time.Unix(1_700_000_000, 0)
	v, e := teststate.ThreeRegions(t, at), New("a", "s1/2", time.Minute, at)
	e.Echoed("b", &rpc.Echo{Stamp: rpc.Stamp{Term: "s2/1"}}, 0)
	if err := e.Supported(v, at); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("when only the previous leader was heard: %v", err)
	}
	e.Echoed("b", &rpc.Echo{Stamp: e.Standing(v, at).Stamp}, 0)
	if err := e.Supported(v, at.Add(29*time.Second)); err != nil {
		t.Errorf("with two of three regions: %v", err)
	}
	if err := e.Supported(v, at.Add(30*time.Second)); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("after half of takeover_after: %v", err)
	}
}

func TestNoRegionIsTakenOverWithoutTakeoverAfter(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	v := teststate.ThreeRegions(t, start)
	vote := raftfsm.Vote{Lost: "b", Candidate: "a", Regions: []string{"a", "b", "c"}, Epoch: v.NextEpoch("b")}
	for after, want := range map[time.Duration]bool{0: false, time.Hour: true} {
		e, at := New("a", "s1/1", after, start), start
		e.Heard(v, "b", nil, at)
		at = at.Add(24 * time.Hour)
		e.Heard(v, "c", nil, at)
		_, due := e.Due(v, at)
		if err := e.Promise(v, vote, at); due != want || (err == nil) != want {
			t.Errorf("takeover_after %s: campaigns: %t, votes: %v", after, due, err)
		}
	}
}

func TestAStallOfTheLeaderIsNoSilenceOfOthers(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	v, last := teststate.ThreeRegions(t, start), start.Add(time.Hour)
	vote := raftfsm.Vote{Lost: "b", Candidate: "a", Regions: v.KnownRegions(), Epoch: v.NextEpoch("b")}
	forC := raftfsm.Vote{Lost: "b", Candidate: "c", Regions: v.KnownRegions(), Epoch: vote.Epoch + 2}
	vote.Epoch += raftfsm.MaxRegions
	began, claimed, promised := New("a", "s1/1", time.Minute, last), New("a", "s1/1", time.Minute, start), New("a", "s1/1", time.Minute, start)
	claimed.Heard(v, "b", nil, last)
	if err := promised.Promise(v, forC, last); err != nil {
		t.Fatal(err)
	}
	for event, e := range map[string]*Election{"the term's start": began, "a claim": claimed, "a vote for another region": promised} {
		resumed := last.Add(time.Hour)
		e.Stalled(resumed, time.Hour)
		if early, due := e.May(v, vote, resumed.Add(59*time.Second)), e.May(v, vote, resumed.Add(time.Minute)); early == nil || due != nil {
			t.Errorf("a stall just after %s: 59 s later: %v; 60 s later: %v", event, early, due)
		}
	}
}

func TestAStallDoesNotMakeARegionThatAnsweredLookLost(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	v, e, at := teststate.ThreeRegions(t, start), New("a", "s1/1", time.Minute, start), start.Add(time.Hour)
	e.Heard(v, "b", &rpc.Standing{}, at) // it answers, but claims nothing
	e.Heard(v, "c", nil, at)
	at = at.Add(time.Hour)
	e.Stalled(at, time.Hour)
	if vote, due := e.Due(v, at); due {
		t.Errorf("campaigns at once: %+v", vote)
	}
	if vote, due := e.Due(v, at.Add(30*time.Second)); !due || vote.Lost != "b" {
		t.Errorf("after half of takeover_after: %+v, due: %t", vote, due)
	}
}

func TestOnlyTheFirst64ClaimsOfAnAnswerCount(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	v, at := teststate.ThreeRegions(t, start), start.Add(time.Hour)
	vote := raftfsm.Vote{Lost: "b", Candidate: "a", Regions: v.KnownRegions(), Epoch: v.NextEpoch("b")}
	for position, counts := range map[int]bool{64: true, 65: false} {
		e := New("a", "s1/1", time.Minute, start)
		claims := append(slices.Repeat([]starling.Claim{{Line: "c", Epoch: 1}}, position-1), starling.Claim{Line: "b", Epoch: 1})
		e.Heard(v, "b", &rpc.Standing{Claims: claims}, at)
		if err := e.May(v, vote, at); (err != nil) != counts {
			t.Errorf("a vote against claim %d: %v", position, err)
		}
	}
}
