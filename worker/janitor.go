package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// janitor removes mirrors and caches that nobody has used for long and, when the disk
// gets full, those that were not used for longest, until ctx ends.
func (w *Worker) janitor(ctx context.Context) {
	for {
		if err := w.clean(ctx); err != nil && ctx.Err() == nil {
			w.log.Warn("cleaning the worker's data directory", "err", err)
		}
		if retry.Sleep(ctx, janitorEvery) != nil {
			return
		}
	}
}

// kept is a directory that only saves time.
type kept struct {
	path  string
	name  string
	locks *locks
	used  time.Time
}

func (w *Worker) clean(ctx context.Context) error {
	w.bases.trim() // first, since bases and checkouts are the cheapest to restore
	w.checkouts.trim()
	var all []kept
	for dir, l := range map[string]*locks{"mirrors": w.mirrors.locks, "cache": w.caches, imagesDir: w.caches, layersDir: w.caches} {
		entries, err := os.ReadDir(filepath.Join(w.cfg.DataDir, dir))
		if err != nil {
			return err
		}
		for _, e := range entries {
			info, err := e.Info()
			if errors.Is(err, os.ErrNotExist) { // its app was deleted meanwhile
				continue
			}
			if err != nil {
				return err
			}
			all = append(all, kept{filepath.Join(w.cfg.DataDir, dir, e.Name()), e.Name(), l, info.ModTime()})
		}
	}
	slices.SortFunc(all, func(a, b kept) int { return a.used.Compare(b.used) })
	for _, k := range all {
		if ctx.Err() != nil {
			return nil
		}
		full := checkFree(w.cfg.DataDir, 2*w.cfg.MinFreeBytes) != nil
		if !full && time.Since(k.used) < unusedFor {
			return nil // the rest was used later
		}
		unlock, ok := k.locks.tryLock(k.name)
		if !ok {
			continue
		}
		err := removeTree(k.path)
		switch filepath.Base(filepath.Dir(k.path)) {
		case "cache", layersDir:
			err = errors.Join(err, w.states.forget(k.name))
		case "mirrors":
			err = errors.Join(err, w.mirrors.forgetUsers(k.name))
		}
		unlock()
		if err != nil {
			return err
		}
		w.log.Info("removed", "dir", k.path, "last_used", k.used, "disk_full", full)
	}
	return nil
}
