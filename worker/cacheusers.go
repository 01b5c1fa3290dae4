package worker

import (
	"context"
	"os"
	"path/filepath"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// An app's build and its deployment may run on one worker at the same time, and neither may wait for the other. Tools do not
// expect to share a cache, so the second job gets a temporary one, which is restored from the app's saved cache.

// cacheUsers knows the running job that uses each app's cache. The zero value is ready for use.
type cacheUsers struct {
	mu   sync.Mutex
	jobs map[string]*cacheUser
}

type cacheUser struct{ buildOnly bool }

// claim reports whether a job may wait for its app's cache, and returns what to call when the job ends. It may wait for an earlier
// job of the same kind, build or deployment: the leader runs those one at a time, so that job is about to end.
func (u *cacheUsers) claim(job *rpc.Job) (done func(), ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	app, user := job.App.Name, &cacheUser{job.BuildOnly}
	if other := u.jobs[app]; other != nil && other.buildOnly != user.buildOnly {
		return func() {}, false
	}
	if u.jobs == nil {
		u.jobs = map[string]*cacheUser{}
	}
	u.jobs[app] = user
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.jobs[app] == user {
			delete(u.jobs, app)
		}
	}, true
}

// takeCaches returns a workspace with the app's caches if they are available, or else with temporary ones.
func (w *Worker) takeCaches(ctx context.Context, app string, available bool) (_ workspace, release func() error, _ error) {
	if !available {
		dir, err := os.MkdirTemp(filepath.Join(w.cfg.DataDir, "work"), "caches-")
		ws := workspace{cache: filepath.Join(dir, "cache"), images: filepath.Join(dir, imagesDir), layers: filepath.Join(dir, layersDir), temporary: true}
		return ws, func() error { return removeTree(dir) }, err
	}
	resumeSaving := w.saver.take(app)
	unlock, err := w.caches.lock(ctx, app)
	if err != nil {
		resumeSaving()
		return workspace{}, nil, err
	}
	ws := workspace{cache: filepath.Join(w.cfg.DataDir, "cache", app), images: filepath.Join(w.cfg.DataDir, imagesDir, app)}
	ws.layers = filepath.Join(w.cfg.DataDir, layersDir, app)
	return ws, func() error { unlock(); resumeSaving(); return nil }, nil
}
