package placement

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDraftBoard(t *testing.T) {
	b := NewDraftBoard()
	at := time.Unix(1_700_000_000, 0)
	draft := func(pages int) rpc.Draft { return rpc.Draft{Head: starling.Digest{byte(pages)}, Pages: pages} }
	say := func(lease uint64, pages int) {
		t.Helper()
		q := rpc.HeartbeatRequest{Lease: lease, UploadMS: 500}
		if pages > 0 {
			q.Draft = draft(pages)
		}
		if err := b.Record("d1", q, at); err != nil {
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
	if up := b.UploadAt(dep); !up.Equal(at.Add(-500 * time.Millisecond)) {
		t.Errorf("the upload began at %s", up)
	}
	say(9, 1) // the next attempt
	if pages() != 1 || !b.UploadAt(dep).IsZero() {
		t.Errorf("%d pages of the attempt before", pages())
	}
	for name, q := range map[string]rpc.HeartbeatRequest{
		"too many pages":     {Lease: 9, Draft: draft(artifact.MaxDraftPages + 1)},
		"pages without head": {Lease: 9, Draft: rpc.Draft{Pages: 3}},
		"head without pages": {Lease: 9, Draft: rpc.Draft{Head: starling.Digest{1}}},
		"before it began":    {Lease: 9, UploadMS: -1},
	} {
		if err := b.Record("d1", q, at); !starling.IsInvalid(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	dep.Lease = 9
	b.Keep([]*starling.Deployment{dep}, at)
	if pages() != 1 {
		t.Error("a build under way is forgotten")
	}
	dep.Phase = starling.PhaseReplicating
	if b.Keep([]*starling.Deployment{dep}, at.Add(-time.Millisecond)); pages() != 1 {
		t.Error("a build that was heard of after the look began is forgotten")
	}
	b.Keep([]*starling.Deployment{dep}, at)
	if pages() != 0 {
		t.Error("a build that is over is offered")
	}
}

func TestADraftHasItsDeploymentsPriority(t *testing.T) {
	l := newLeader(t)
	l.deploy(0, starling.Deployment{Phase: starling.PhaseBuilding, Lease: 5, Priority: 7})
	l.learn("west", rpc.BuildDraft{Deployment: "d1", Lease: 5, Draft: rpc.Draft{Head: starling.Digest{1}, Pages: 1}})
	if got := WantedDrafts(l.FSM.View(), l.dirs); len(got) != 1 || got[0].Priority != 807 || got[0].Source.Region != "west" {
		t.Errorf("drafts: %+v", got)
	}
}
