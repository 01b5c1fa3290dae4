package control

import (
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// BuildCacheBoard is where each app's newest saved build cache is. It lives in a leader's memory: workers say with each
// question for a job what they have saved, so the next leader knows it within one long poll, and a log entry for each build
// would buy nothing but a warm build right after an election.
type BuildCacheBoard struct {
	mu     sync.Mutex
	newest map[string]savedCache // by app
}

type savedCache struct {
	rpc.BuildCache
	submitted time.Time // the deployment that it is of
}

func newBuildCacheBoard() *BuildCacheBoard {
	return &BuildCacheBoard{newest: map[string]savedCache{}}
}

// SavedCache takes a worker's word that the cache of a build is saved. It counts only if the log says that this worker had that
// lease of a build of that app, and that the build was a success: what a failed one has left may be the cause.
func (r *LeaderState) SavedCache(v raftfsm.View, worker string, c rpc.BuildCache) error {
	d, ok := v.Deployment(c.Deployment)
	lease := uint64(0)
	if ok {
		if lease = d.Lease; d.Fence != nil { // the roll-out has failed since, say
			lease = d.Fence.Lease
		}
	}
	switch {
	case !ok || c.Index.IsZero():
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

// CacheFor returns the app's newest saved cache; the zero value if there is none, or only one of an app before it that
// had its name.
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
