package workers

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// BuildCacheBoard tracks each app's newest saved build cache in the leader's memory. Workers list their saved caches
// in every job request, so a new leader learns them within one long poll. A log entry per build would only avoid a
// cold build right after an election.
type BuildCacheBoard struct {
	region string

	mu     sync.Mutex
	newest map[string]savedCache // by app
	pruned time.Time
}

type savedCache struct {
	rpc.BuildCache
	submitted time.Time // when its deployment was created
}

// NewBuildCacheBoard returns an empty board for the leader of a region.
func NewBuildCacheBoard(region string) *BuildCacheBoard {
	return &BuildCacheBoard{region: region, newest: map[string]savedCache{}}
}

// Record takes a worker's report that it saved a build cache. The state must show that this worker held that
// lease for that app, and that the build succeeded: a failed build's cache may have caused the failure.
func (b *BuildCacheBoard) Record(v raftfsm.View, worker string, c rpc.BuildCache) error {
	d, ok := v.Deployment(c.Deployment)
	lease := uint64(0)
	if ok {
		if lease = d.Lease; d.Fence != nil { // for example, the roll-out has since failed
			lease = d.Fence.Lease
		}
	}
	switch {
	case !ok || c.Index.IsZero() || deletedSince(v, d.App, d.CreatedAt):
		return fmt.Errorf("saved cache of deployment %.80q: %w", c.Deployment, starling.ErrNotFound)
	case d.App != c.App || d.Home != b.region || !builtUnder(d, worker, c.Lease, lease):
		return fmt.Errorf("%s has not built %.80s for deployment %s under lease %d: %w", worker, c.App, d.ID, c.Lease, starling.ErrForbidden)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newest[d.App].Lease <= c.Lease {
		b.newest[d.App] = savedCache{c, d.CreatedAt}
	}
	return nil
}

// Newest returns the app's newest saved cache. It returns the zero value if there is none, or if it belongs to a
// deleted app of the same name.
func (b *BuildCacheBoard) Newest(app *starling.App) rpc.BuildCache {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.newest[app.Name]
	if !c.submitted.After(app.DeletedAt) {
		delete(b.newest, app.Name)
		return rpc.BuildCache{}
	}
	return c.BuildCache
}

// DropDeleted forgets the caches of deleted apps, once a second at most.
func (b *BuildCacheBoard) DropDeleted(v raftfsm.View, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.pruned) >= time.Second {
		b.pruned = now
		maps.DeleteFunc(b.newest, func(app string, c savedCache) bool { return deletedSince(v, app, c.submitted) })
	}
}

func deletedSince(v raftfsm.View, name string, at time.Time) bool {
	app, ok := v.App(name)
	return !ok || !at.After(app.DeletedAt)
}

// builtUnder reports whether a worker has finished d's build, and names the lease that d had for it.
func builtUnder(d *starling.Deployment, worker string, named, lease uint64) bool {
	return named != 0 && named == lease && !d.Artifact.IsZero() && IsLeasedTo(d, worker)
}
