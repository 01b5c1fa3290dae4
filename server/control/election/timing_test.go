package election

import (
	"errors"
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
