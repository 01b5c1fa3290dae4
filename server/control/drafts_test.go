package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDraftBoard(t *testing.T) {
	b := newDraftBoard()
	at := time.Unix(1_700_000_000, 0)
	draft := func(pages int) rpc.Draft { return rpc.Draft{Head: starling.Digest{byte(pages)}, Pages: pages} }
	say := func(lease uint64, pages int) {
		t.Helper()
		q := rpc.HeartbeatRequest{Lease: lease, UploadMS: 500}
		if pages > 0 {
			q.Draft = draft(pages)
		}
		if err := b.heard("d1", q, at); err != nil {
			t.Fatal(err)
		}
	}
	pages := func() int {
		all, _ := b.All()
		if len(all) == 0 {
			return 0
		}
		return all[0].Pages
	}
	say(5, 0)
	if pages() != 0 {
		t.Error("a build without a page is offered")
	}
	_, grown := b.All()
	say(5, 2)
	select {
	case <-grown:
	default:
		t.Error("nobody is told that the draft has grown")
	}
	say(5, 1) // overtaken
	if pages() != 2 {
		t.Errorf("%d pages, want 2", pages())
	}
	dep := &starling.Deployment{ID: "d1", Phase: starling.PhaseBuilding, Lease: 5}
	if up := b.uploadAt(dep); !up.Equal(at.Add(-500 * time.Millisecond)) {
		t.Errorf("the upload began at %s", up)
	}
	say(9, 1) // the next attempt
	if pages() != 1 || !b.uploadAt(dep).IsZero() {
		t.Errorf("%d pages of the attempt before", pages())
	}
	for name, q := range map[string]rpc.HeartbeatRequest{
		"too many pages":     {Lease: 9, Draft: draft(artifact.MaxDraftPages + 1)},
		"pages without head": {Lease: 9, Draft: rpc.Draft{Pages: 3}},
		"head without pages": {Lease: 9, Draft: rpc.Draft{Head: starling.Digest{1}}},
		"before it began":    {Lease: 9, UploadMS: -1},
	} {
		if err := b.heard("d1", q, at); !starling.IsInvalid(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	dep.Lease = 9
	b.keep([]*starling.Deployment{dep}, at)
	if pages() != 1 {
		t.Error("a build under way is forgotten")
	}
	dep.Phase = starling.PhaseReplicating
	if b.keep([]*starling.Deployment{dep}, at.Add(-time.Millisecond)); pages() != 1 {
		t.Error("a build that was heard of after the look began is forgotten")
	}
	b.keep([]*starling.Deployment{dep}, at)
	if pages() != 0 {
		t.Error("a build that is over is offered")
	}
}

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
