package worker

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/worker/buildcache"
)

// cacheState describes an app's local build cache: the build that produced it, and the shared copy that it was saved as
// or restored from. It is stored in saved/<app> as one line of JSON, followed by the copy's listing.
type cacheState struct {
	rpc.BuildCache
	ColdMS  int64               `json:"cold_ms,omitempty"` // see buildcache.Index
	Begun   uint64              `json:"begun,omitempty"`   // likewise
	listing *buildcache.Listing // nil: no copy is known
}

// cacheStates stores the cacheState of every app. The headers stay in memory, because every lease request includes
// them.
type cacheStates struct {
	dir string

	mu    sync.Mutex
	heads map[string]rpc.BuildCache // by app
}

// openCacheStates loads the states saved in dir.
func openCacheStates(dir string) (*cacheStates, error) {
	s := &cacheStates{dir: dir, heads: map[string]rpc.BuildCache{}}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("build: saved caches: %w", err)
	}
	for _, e := range entries {
		state, rest, err := s.open(e.Name())
		if err != nil { // truncated by a crash; the state is only an optimization
			if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
				return nil, fmt.Errorf("build: saved caches: %w", err)
			}
			continue
		}
		s.heads[e.Name()] = state.BuildCache
		if err := rest.Close(); err != nil {
			return nil, fmt.Errorf("build: saved caches: %w", err)
		}
	}
	return s, nil
}

// open reads the first line of an app's state.
func (s *cacheStates) open(app string) (state cacheState, rest io.ReadCloser, err error) {
	f, err := os.Open(filepath.Join(s.dir, app))
	if err != nil {
		return state, nil, err
	}
	r := bufio.NewReader(f)
	head, err := r.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(head, &state)
	}
	if err == nil && state.App != app {
		err = fmt.Errorf("it belongs to app %q", state.App)
	}
	if err != nil {
		return cacheState{}, nil, errors.Join(fmt.Errorf("%s: %w", f.Name(), err), f.Close())
	}
	return state, struct {
		io.Reader
		io.Closer
	}{r, f}, nil
}

// read returns an app's state, or the zero state if there is none. That only makes the next save larger.
func (s *cacheStates) read(app string) (cacheState, error) {
	state, rest, err := s.open(app)
	if err != nil {
		return cacheState{}, ignoreMissing(err)
	}
	listing, err := io.ReadAll(rest)
	if err = errors.Join(err, rest.Close()); err != nil || len(listing) == 0 {
		return state, err
	}
	info, err := os.Stat(filepath.Join(s.dir, app))
	if err != nil {
		return state, err
	}
	if state.listing, err = buildcache.Decode(listing); err == nil && !state.Index.IsZero() { // written right after a save or a restore
		state.listing.TrueAt = info.ModTime().UnixNano()
	}
	return state, err
}

func (s *cacheStates) write(state *cacheState) error {
	b, err := json.Marshal(state)
	if err != nil {
		return err
	}
	b = append(b, '\n')
	if state.listing != nil {
		b = append(b, state.listing.Encode()...)
	}
	s.note(state.BuildCache)
	return os.WriteFile(filepath.Join(s.dir, state.App), b, 0o600)
}

// note records a local cache, to be reported to the leader.
func (s *cacheStates) note(c rpc.BuildCache) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heads[c.App] = c
}

// lease returns the lease of the build that produced an app's local cache, or 0 if unknown.
func (s *cacheStates) lease(app string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heads[app].Lease
}

// forget drops the state of an app whose folder is gone.
func (s *cacheStates) forget(app string) error {
	s.mu.Lock()
	delete(s.heads, app)
	s.mu.Unlock()
	return ignoreMissing(os.Remove(filepath.Join(s.dir, app)))
}

// all returns the local caches to report to the leader, newest first.
func (s *cacheStates) all() []rpc.BuildCache {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []rpc.BuildCache
	for _, c := range s.heads {
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b rpc.BuildCache) int { return cmp.Compare(b.Lease, a.Lease) })
	return out[:min(len(out), rpc.MaxBuildCaches)]
}
