package worker

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/worker/pristine"
)

const checkoutsDir = "checkouts"

// Bounds of all kept checkouts together.
const (
	maxKeptCheckouts = 64
	maxKeptEntries   = pristine.MaxEntries
	keptDiskShare    = 4 // they use at most a quarter of the file system
	keptUnusedFor    = 7 * 24 * time.Hour
)

// keptCheckouts holds each app's checkout between its builds. A failure only makes the next build slower, so it is logged.
type keptCheckouts struct {
	dir      string
	enabled  bool
	maxBytes int64
	minFree  int64
	log      *slog.Logger

	mu   sync.Mutex      // also guards the entries of dir
	idle []*keptCheckout // least recently used first
}

// newKeptCheckouts keeps nothing without a sandbox, where a process can outlive its build and write into the next one's files.
func newKeptCheckouts(cfg *Config, sandboxed bool) (*keptCheckouts, error) {
	s := &keptCheckouts{dir: filepath.Join(cfg.DataDir, checkoutsDir), minFree: 2 * cfg.MinFreeBytes, log: cfg.Logger}
	root, err := os.OpenRoot(s.dir)
	if err != nil {
		return nil, err
	}
	tracks, err := fsutil.TracksChanges(root)
	var st unix.Statfs_t
	err = errors.Join(err, unix.Statfs(s.dir, &st), root.Close())
	s.enabled, s.maxBytes = sandboxed && tracks, int64(st.Blocks)*st.Bsize/keptDiskShare
	return s, err
}

// take moves an app's checkout to the empty directory dst, if it has one with this key. Otherwise the result has an empty
// record, or is nil if checkouts are not kept.
func (s *keptCheckouts) take(key checkoutKey, dst string) *keptCheckout {
	if !s.enabled {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.dropLocked(key.app)
	if i := slices.IndexFunc(s.idle, func(k *keptCheckout) bool { return k.key == key }); i >= 0 {
		err := unix.Rename(filepath.Join(s.dir, key.app), dst) // os.Rename does not replace directories
		if err == nil {
			return s.idle[i]
		}
		s.log.Warn("cannot reuse a checkout", "app", key.app, "err", err)
	}
	return &keptCheckout{key: key}
}

// keep removes all that a build has written from its checkout, and moves the rest out of the workspace.
func (s *keptCheckouts) keep(ws workspace) {
	k := ws.kept
	if !k.recorded() {
		return
	}
	err := k.clean(ws.src())
	if err == nil {
		err = s.add(k, ws.src())
	}
	if err != nil {
		s.log.Info("the checkout is not kept", "app", k.key.app, "reason", err)
	}
	s.trim()
}

func (s *keptCheckouts) add(k *keptCheckout, src string) error {
	if k.bytes > s.maxBytes || k.record.Len() > maxKeptEntries {
		return errors.New("it is too large")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.Rename(src, filepath.Join(s.dir, k.key.app)); err != nil {
		return err
	}
	k.used, s.idle = time.Now(), append(s.idle, k)
	return nil
}

// trim removes the least recently used checkouts until the rest are within the bounds and enough disk is free.
func (s *keptCheckouts) trim() { s.trimTo(s.minFree) }

// trimTo is trim with another amount of free disk.
func (s *keptCheckouts) trimTo(freeBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.idle) > 0 && s.exceedsBounds(freeBytes) {
		s.dropLocked(s.idle[0].key.app)
	}
}

func (s *keptCheckouts) exceedsBounds(freeBytes int64) bool {
	entries, bytes := 0, int64(0)
	for _, k := range s.idle {
		entries, bytes = entries+k.record.Len(), bytes+k.bytes
	}
	return len(s.idle) > maxKeptCheckouts || entries > maxKeptEntries || bytes > s.maxBytes ||
		time.Since(s.idle[0].used) > keptUnusedFor || checkFree(s.dir, freeBytes) != nil
}

// drop removes an app's checkout.
func (s *keptCheckouts) drop(app string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(app)
}

func (s *keptCheckouts) dropLocked(app string) {
	s.idle = slices.DeleteFunc(s.idle, func(k *keptCheckout) bool { return k.key.app == app })
	if err := removeTree(filepath.Join(s.dir, app)); err != nil {
		s.log.Warn("cannot remove a checkout", "app", app, "err", err)
	}
}

// dropAll removes all checkouts, including those of an earlier process, whose records are lost.
func (s *keptCheckouts) dropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = nil
	if err := emptyDir(s.dir); err != nil {
		s.log.Warn("cannot remove the checkouts", "err", err)
	}
}
