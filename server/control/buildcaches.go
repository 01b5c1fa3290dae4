package control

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
	mu     sync.Mutex
	newest map[string]savedCache // by app
	pruned time.Time
}

type savedCache struct {
	rpc.BuildCache
	submitted time.Time // when its deployment was created
}

func newBuildCacheBoard() *BuildCacheBoard {
	return &BuildCacheBoard{newest: map[string]savedCache{}}
}

// SavedCache records a worker's report that it saved a build cache. The state must show that this worker held that
// lease for that app, and that the build succeeded: a failed build's cache may have caused the failure.
func (r *LeaderState) SavedCache(v raftfsm.View, worker string, c rpc.BuildCache) error {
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
	case d.App != c.App || d.Home != r.Conf.Region || c.Lease == 0 || lease != c.Lease || d.Artifact.IsZero() || !holds(d, worker):
		return fmt.Errorf("%s has not built %.80s for deployment %s under lease %d: %w", worker, c.App, d.ID, c.Lease, starling.ErrForbidden)
	}
	b := r.BuildCaches
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newest[d.App].Lease <= c.Lease {
		b.newest[d.App] = savedCache{c, d.CreatedAt}
	}
	return nil
}

// CacheFor returns the app's newest saved cache. It returns the zero value if there is none, or if it belongs to a
// deleted app of the same name.
func (r *LeaderState) CacheFor(app *starling.App) rpc.BuildCache {
	b := r.BuildCaches
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.newest[app.Name]
	if !c.submitted.After(app.DeletedAt) {
		delete(b.newest, app.Name)
		return rpc.BuildCache{}
	}
	return c.BuildCache
}

// dropDeleted forgets the caches of deleted apps, once a second at most.
func (b *BuildCacheBoard) dropDeleted(v raftfsm.View, now time.Time) {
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
