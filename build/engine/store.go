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
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// pruneEvery is the number of successful builds after which the layers that none of them used are removed. buildah
	// compares each step with every cached one.
	pruneEvery = 8
	idChars    = 11 // of an image's ID, as old versions print it
	maxUsedIDs = 10_000
)

// Store is one app's base images, cached layers and cache mounts. One job uses it at a time.
type Store struct {
	engine       *Engine
	dir, scratch string
	state        state
	used         map[string]bool // IDs of the images that this job has used
	interrupted  bool            // buildah may have left containers
}

// state is saved only while the store is closed. A store without it was open during a crash, and is discarded.
type state struct {
	Engine string            `json:"engine"` // the version and IDs that wrote the store
	Bases  map[string]string `json:"bases"`  // IDs by name
	Recent map[string]bool   `json:"recent"` // IDs that were used since the last pruning
	Builds int               `json:"builds"` // likewise
}

// Open opens or creates the store in dir. Temporary files go to scratch.
func (e *Engine) Open(ctx context.Context, dir, scratch string) (*Store, error) {
	s := &Store{engine: e, dir: dir, scratch: scratch, used: map[string]bool{}}
	engine := fmt.Sprint(e.Version, e.IDs, os.Geteuid())
	if text, err := os.ReadFile(s.stateFile()); err == nil && json.Unmarshal(text, &s.state) == nil && s.state.Engine == engine {
		return s, errors.Join(os.Remove(s.stateFile()), s.flush(unix.Fsync))
	}
	s.state = state{Engine: engine, Bases: map[string]string{}, Recent: map[string]bool{}}
	if err := e.IDs.RemoveAll(ctx, dir); err != nil {
		return nil, err
	}
	return s, errors.Join(s.create(s.images()), s.create(s.mounts()))
}

func (s *Store) create(dir string) error {
	return errors.Join(os.MkdirAll(dir, 0o700), s.engine.IDs.Give(dir))
}

func (s *Store) stateFile() string { return filepath.Join(s.dir, "state.json") }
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

// keepOnly removes all other images.
func (s *Store) keepOnly(ctx context.Context, keep map[string]bool) error {
	list, err := s.maintain(ctx, sandbox{script: `"$BUILDAH" images --all --quiet --no-trunc`})
	var unused []string
	for line := range strings.Lines(list) {
		if id, ok := strings.CutPrefix(strings.TrimSpace(line), "sha256:"); ok && len(id) > idChars && !keep[id[:idChars]] {
			unused = append(unused, id)
		}
	}
	if err != nil || len(unused) == 0 {
		return err
	}
	maps.DeleteFunc(s.state.Bases, func(_, id string) bool { return !keep[id] })
	_, err = s.maintain(ctx, sandbox{script: `"$BUILDAH" rmi --force "$@" >/dev/null`, args: slices.Compact(unused)})
	return err
}

// Close reduces the store to maxBytes: first to what this job has used, and if that is too much or anything fails, to nothing.
func (s *Store) Close(ctx context.Context, maxBytes int64) error {
	err := s.trim(ctx, maxBytes)
	if err == nil {
		err = s.save()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("the cached layers are discarded: %w", err), s.engine.IDs.RemoveAll(context.WithoutCancel(ctx), s.dir))
	}
	return nil
}

func (s *Store) trim(ctx context.Context, maxBytes int64) error {
	if s.interrupted {
		if _, err := s.maintain(ctx, sandbox{script: `"$BUILDAH" rm --all`}); err != nil {
			return err
		}
	}
	if maps.Copy(s.state.Recent, s.used); s.state.Builds >= pruneEvery || len(s.state.Recent) > maxUsedIDs {
		if err := s.keepOnly(ctx, s.state.Recent); err != nil {
			return err
		}
		s.state.Recent, s.state.Builds = map[string]bool{}, 0
	}
	if size, err := s.engine.IDs.DiskUsage(ctx, s.dir); err != nil || size <= maxBytes {
		return err
	}
	if err := s.keepOnly(ctx, s.used); err != nil {
		return err
	}
	size, err := s.engine.IDs.DiskUsage(ctx, s.dir)
	if size > maxBytes {
		return fmt.Errorf("they take %d MB, and the limit is %d MB: raise build.disk_mb", size>>20, maxBytes>>20)
	}
	return err
}

// save flushes the layers first. buildah does not, and a power loss would leave truncated files in them.
func (s *Store) save() error {
	text, err := json.Marshal(s.state)
	if err = errors.Join(err, s.flush(unix.Syncfs)); err != nil {
		return err
	}
	return os.WriteFile(s.stateFile(), text, 0o600)
}
