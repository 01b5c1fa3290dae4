package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// expireEvery is the number of successful builds after which unused layers are removed. buildah compares each step with every
// cached one, and BuildKit reads the records of all when it starts.
const expireEvery = 8

// Store is one app's base images, cached layers and cache mounts. One job uses it at a time.
type Store struct {
	engine       *Engine
	dir, scratch string
	boot         string // the kernel's ID
	opened       time.Time
	state        state
	bases        baseSettings
	interrupted  bool // the engine may have left containers or a history

	steps   steps             // BuildKit uses only the instructions
	layouts map[string]string // for BuildKit: the bases' layouts and manifests, by name
	emptied bool              // likewise: for a rebuild
}

// state is in state.json while the store is closed and flushed. While it is open, the file's name has the boot ID: the engines
// recover from being killed, but do not flush their layers. So a store survives a crash of the worker, and not one of the host.
type state struct {
	Engine string            `json:"engine"` // the version and IDs that wrote the store
	Bases  map[string]string `json:"bases"`  // buildah's IDs by name
	Recent map[string]bool   `json:"recent"` // those that were used since the last expiry
	Builds int               `json:"builds"` // likewise
}

// Open opens or creates the store in dir. Temporary files go to scratch.
func (e *Engine) Open(ctx context.Context, dir, scratch string) (*Store, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil, err
	}
	s := &Store{
		engine: e, dir: dir, scratch: scratch, boot: strings.TrimSpace(string(boot)), opened: time.Now(),
		bases: baseSettings{env: map[string]bool{}}, steps: steps{used: map[string]bool{}}, layouts: map[string]string{},
	}
	engine := fmt.Sprint(e.Version, e.IDs, os.Geteuid()) // the engines' versions do not overlap
	crashed := os.Rename(s.stateFile(), s.openFile()) != nil
	if text, err := os.ReadFile(s.openFile()); err == nil && json.Unmarshal(text, &s.state) == nil && s.state.Engine == engine {
		if s.interrupted = crashed; s.cleanUp(ctx) == nil {
			return s, s.flush(unix.Fsync)
		}
	}
	s.state, s.interrupted = state{Engine: engine, Bases: map[string]string{}, Recent: map[string]bool{}}, false
	if err := e.IDs.RemoveAll(ctx, dir); err != nil {
		return nil, err
	}
	return s, errors.Join(s.create(s.images()), s.create(s.mounts()), s.record())
}

func (s *Store) create(dir string) error {
	return errors.Join(os.MkdirAll(dir, 0o700), s.engine.IDs.Give(dir))
}

func (s *Store) stateFile() string { return filepath.Join(s.dir, "state.json") }
func (s *Store) openFile() string  { return filepath.Join(s.dir, "open-"+s.boot+".json") }
func (s *Store) images() string    { return filepath.Join(s.dir, "store") }
func (s *Store) mounts() string    { return filepath.Join(s.dir, "mounts") }

func (s *Store) flush(sync func(fd int) error) error {
	dir, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	return errors.Join(sync(int(dir.Fd())), dir.Close())
}

// maintain runs a script on the store, and returns its output.
func (s *Store) maintain(ctx context.Context, box sandbox) (string, error) {
	var said bytes.Buffer
	box.output, box.options = &said, append(box.options, "--bind", s.images(), "/store")
	err := s.engine.run(ctx, s.engine.host.Run, s.scratch, box)
	return said.String(), withOutput(err, &said)
}

func (s *Store) cleanUp(ctx context.Context) (err error) {
	if s.interrupted {
		s.interrupted = false
		_, err = s.maintain(ctx, sandbox{script: s.engine.driver().cleanUp()})
	}
	return err
}

// Close reduces the store to maxBytes: first to what this job has used, without the directory derived, whose content is cheap
// to make again. If that is too much or anything fails, it keeps nothing.
func (s *Store) Close(ctx context.Context, maxBytes int64, derived string) error {
	err := s.trim(ctx, maxBytes, derived)
	if err == nil {
		err = s.save()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("the cached layers are discarded: %w", err), s.engine.IDs.RemoveAll(context.WithoutCancel(ctx), s.dir))
	}
	return nil
}

func (s *Store) trim(ctx context.Context, maxBytes int64, derived string) error {
	if err := s.cleanUp(ctx); err != nil {
		return err
	}
	if maps.Copy(s.state.Recent, s.steps.used); s.state.Builds >= expireEvery || len(s.state.Recent) > maxUsedIDs {
		if err := s.engine.driver().prune(ctx, s, recentJobs); err != nil {
			return err
		}
		s.state.Recent, s.state.Builds = map[string]bool{}, 0
	}
	if size, err := s.engine.IDs.DiskUsage(ctx, s.dir); err != nil || size <= maxBytes {
		return err
	}
	if err := errors.Join(os.RemoveAll(derived), s.engine.driver().prune(ctx, s, thisJob)); err != nil {
		return err
	}
	size, err := s.engine.IDs.DiskUsage(ctx, s.dir)
	if size > maxBytes {
		return fmt.Errorf("they take %d MB, and the limit is %d MB: raise build.disk_mb", size>>20, maxBytes>>20)
	}
	return err
}

// save flushes the layers first. The engines do not, and a power loss would leave truncated files in them.
func (s *Store) save() error {
	if err := errors.Join(s.record(), s.flush(unix.Syncfs)); err != nil {
		return err
	}
	return os.Rename(s.openFile(), s.stateFile())
}

// record writes the state of an open store.
func (s *Store) record() error {
	text, err := json.Marshal(s.state)
	return errors.Join(err, os.WriteFile(s.openFile(), text, 0o600))
}
