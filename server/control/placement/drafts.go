package placement

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

// DraftBoard holds what the region's builds under way have uploaded so far: one digest
// for each. It lives in the leader's memory, for one term; heartbeats fill it again.
type DraftBoard struct {
	mu      sync.Mutex
	Builds  map[string]buildProgress // by deployment
	changed broadcast.Signal         // notified when a draft has grown
}

// buildProgress is a worker's word on its upload.
type buildProgress struct {
	rpc.BuildDraft
	uploadAt time.Time // the first chunk reached the caches; zero: none has
	heardAt  time.Time // last
}

// NewDraftBoard returns an empty board.
func NewDraftBoard() *DraftBoard {
	return &DraftBoard{Builds: map[string]buildProgress{}}
}

// Record takes what a heartbeat under the lease in force says. A draft never shrinks.
func (b *DraftBoard) Record(id string, q rpc.HeartbeatRequest, at time.Time) error {
	if q.Draft.Pages < 0 || q.Draft.Pages > artifact.MaxDraftPages || (q.Draft.Pages == 0) != q.Draft.Head.IsZero() || q.UploadMS < 0 {
		return starling.Invalidf("draft", "%d pages, uploaded for %d ms: out of bounds", q.Draft.Pages, q.UploadMS)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.Builds[id]
	if p.Lease != q.Lease {
		p = buildProgress{BuildDraft: rpc.BuildDraft{Deployment: id, Lease: q.Lease}}
	}
	if p.uploadAt.IsZero() && q.UploadMS > 0 {
		p.uploadAt = at.Add(-time.Duration(q.UploadMS) * time.Millisecond)
	}
	p.heardAt = at
	if q.Draft.Pages > p.Pages {
		p.Draft = q.Draft
		b.changed.Notify()
	}
	b.Builds[id] = p
	return nil
}

// Keep forgets builds that are over. active was read after now: it may lack one that was heard of since.
func (b *DraftBoard) Keep(active []*starling.Deployment, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.Builds) == 0 {
		return
	}
	building := make(map[string]uint64, len(b.Builds))
	for _, d := range active {
		if d.Phase == starling.PhaseBuilding {
			building[d.ID] = d.Lease
		}
	}
	for id, p := range b.Builds {
		if building[id] != p.Lease && !p.heardAt.After(now) {
			delete(b.Builds, id)
		}
	}
}

// All returns the drafts that have a page, MaxDrafts at most, and a channel that is
// closed when one has grown.
func (b *DraftBoard) All() ([]rpc.BuildDraft, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []rpc.BuildDraft
	for _, p := range b.Builds {
		if p.Pages > 0 {
			out = append(out, p.BuildDraft)
		}
	}
	slices.SortFunc(out, func(x, y rpc.BuildDraft) int { return cmp.Compare(x.Lease, y.Lease) }) // the oldest first
	return out[:min(len(out), rpc.MaxDrafts)], b.changed.Next()
}

// UploadAt returns when the first chunk of a build was up, zero if that is not known.
func (b *DraftBoard) UploadAt(d *starling.Deployment) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.Builds[d.ID]; p.Lease == d.Lease {
		return p.uploadAt
	}
	return time.Time{}
}

// WantedDrafts lists the builds under way in other regions whose chunks this region's
// caches may fetch ahead, the most urgent first.
func WantedDrafts(v raftfsm.View, dirs *neighbours.Directories) []rpc.WantDraft {
	var out []rpc.WantDraft
	for region, drafts := range dirs.Drafts() {
		for _, h := range drafts {
			dep, ok := v.Deployment(h.Deployment)
			if !ok || dep.Home != region || dep.Phase != starling.PhaseBuilding || dep.Lease != h.Lease || !needsArtifact(dep, v.Region()) {
				continue
			}
			sources := dirs.Sources(h.Head, region, v.Region(), Fetchers(dep))
			if origin := slices.IndexFunc(sources, func(s rpc.Source) bool { return s.Origin }); origin >= 0 {
				out = append(out, rpc.WantDraft{
					Deployment: h.Deployment, Draft: h.Draft, Source: sources[origin], Sources: sources, Priority: WantDraft + dep.Priority,
				})
			}
		}
	}
	slices.SortFunc(out, func(a, b rpc.WantDraft) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Deployment, b.Deployment))
	})
	return out[:min(len(out), rpc.MaxDrafts)]
}
