package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// A region's clock may differ, and its leader may change: the home's times stand.
func TestMarksSurviveClocksAndElections(t *testing.T) {
	b := newHomeBoard()
	created := time.Unix(1_700_000_000, 0)
	report := func(home time.Duration, clock time.Time, m starling.RegionMarks) starling.RegionTimes {
		m.Now = clock
		b.Record(starling.RegionReport{Region: "eu", App: "web", Generation: starling.Generation{Epoch: 1, Sequence: 1}, Marks: m}, created.Add(home))
		r := b.Of("web")["eu"]
		return r.Marks.Times("eu", created, r.At)
	}
	fast := created.Add(time.Hour)
	got := report(10*time.Second, fast, starling.RegionMarks{FirstByte: fast.Add(-4 * time.Second), EarlyBytes: 5})
	if got.FirstByteMS != 6000 || got.EarlyBytes != 5 {
		t.Fatalf("%+v", got)
	}
	slow := created.Add(-time.Hour) // another leader, which saw the first byte late
	got = report(30*time.Second, slow, starling.RegionMarks{FirstByte: slow.Add(-time.Second), Placed: slow.Add(-2 * time.Second)})
	if got.FirstByteMS != 6000 || got.PlacedMS != 28_000 || got.EarlyBytes != 5 {
		t.Errorf("%+v", got)
	}
	if got := report(40*time.Second, slow, starling.RegionMarks{Fetch: slow.Add(time.Hour)}); got.FetchMS > 40_000 {
		t.Errorf("a report tells the future: %+v", got)
	}
}

func TestHomeBoardNeverGoesBack(t *testing.T) {
	b := newHomeBoard()
	at := time.Unix(100, 0)
	r := func(seq, revision uint64, staged int, peer int64) starling.RegionReport {
		return starling.RegionReport{
			Region: "eu", App: "web", Generation: starling.Generation{Epoch: 1, Sequence: seq}, Revision: revision,
			Counts: starling.Counts{Staged: staged}, Bytes: starling.Bytes{Peer: peer},
		}
	}
	b.Record(r(2, 5, 1, 100), at)
	b.Record(r(1, 9, 7, 0), at) // an older generation
	b.Record(r(2, 4, 7, 0), at) // an older revision
	b.Record(r(2, 5, 2, 40), at)
	got := b.Of("web")["eu"]
	if got.Counts.Staged != 2 || got.Bytes.Peer != 100 || got.Revision != 5 {
		t.Errorf("%+v", got)
	}
	b.Record(r(3, 1, 0, 0), at)
	if got = b.Of("web")["eu"]; got.Generation.Sequence != 3 || got.Bytes.Peer != 0 {
		t.Errorf("a new generation: %+v", got)
	}
	b.keep(nil)
	if len(b.Reports) != 0 {
		t.Error("an app without a deployment is remembered")
	}
}

func TestOnlyTheHomeCommandsAppsDeploymentsAndJobs(t *testing.T) {
	for command, want := range map[raftfsm.Type]bool{
		raftfsm.TypeAppApply: true, raftfsm.TypeSubmit: true, raftfsm.TypeJobLease: true, raftfsm.TypeRegionUpsert: false, raftfsm.TypeArtifactPlaced: false,
	} {
		if got := OfHome(command); got != want {
			t.Errorf("%s: %v", command, got)
		}
	}
}

func TestOnlyTheRegionsOfADeploymentTakePart(t *testing.T) {
	d := &starling.Deployment{Regions: []starling.Placing{{Name: "east"}}, LeavingRegions: []string{"west"}}
	if east, west := TakesPart(d, "east"), TakesPart(d, "west"); !east || west {
		t.Errorf("east: %v, west: %v", east, west)
	}
}
