package control

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// viewOfThreeRegions returns the state of region a, which knows b and c.
func viewOfThreeRegions(t *testing.T, at time.Time) raftfsm.View {
	t.Helper()
	fsm := raftfsm.New("a")
	for _, name := range []string{"a", "b", "c"} {
		cmd, err := raftfsm.NewCommand(raftfsm.TypeRegionUpsert, at, "test", raftfsm.RegionUpsert{Region: raftfsm.Region{Name: name}})
		if err != nil {
			t.Fatal(err)
		}
		b, err := raftfsm.Encode([]raftfsm.Command{cmd})
		if err != nil {
			t.Fatal(err)
		}
		if err := fsm.Apply(&raft.Log{Index: fsm.View().Index() + 1, Data: b}).([]raftfsm.Result)[0].Err; err != nil {
			t.Fatal(err)
		}
	}
	return fsm.View()
}

func TestARegionObjectsToATakeoverForTakeoverAfterOrTenSeconds(t *testing.T) {
	began := time.Unix(1_700_000_000, 0)
	v, heard := viewOfThreeRegions(t, began), began.Add(time.Hour)
	// Each candidate has its own epochs; those of c are two above those of a.
	vote := raftfsm.Vote{Lost: "b", Candidate: "c", Epoch: v.NextEpoch("b") + 2, Regions: v.KnownRegions()}
	for setting, want := range map[time.Duration]time.Duration{0: 10 * time.Second, time.Minute: time.Minute} {
		e := NewElection("a", "s1/1", setting, began)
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
	v, e := viewOfThreeRegions(t, at), NewElection("a", "s1/2", time.Minute, at)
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
