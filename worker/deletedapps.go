package worker

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// appFile is an entry of a subdirectory of the data directory that belongs to one app.
type appFile struct{ dir, name string }

// appFiles lists what the worker keeps between builds, by app.
func (w *Worker) appFiles() (map[string][]appFile, error) {
	out := map[string][]appFile{}
	for _, dir := range []string{"saved", "cache", imagesDir, layersDir, checkoutsDir, basesDir, mirrorUsersDir} {
		entries, err := os.ReadDir(filepath.Join(w.cfg.DataDir, dir))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			app := e.Name()
			if dir == mirrorUsersDir {
				_, app, _ = strings.Cut(app, ".")
			}
			out[app] = append(out[app], appFile{dir, e.Name()})
		}
	}
	return out, nil
}

// removeDeleted sends at least one disk report, and removes the files of the apps that the leader names in response.
func (w *Worker) removeDeleted(ctx context.Context) error {
	files, failed := w.appFiles()
	apps := slices.Sorted(maps.Keys(files))
	for {
		n, asked := min(len(apps), rpc.MaxWorkerDiskNames), time.Now()
		res, err := w.reportDisk(ctx, rpc.WorkerDisk{Apps: apps[:n]})
		if err != nil {
			return errors.Join(failed, err)
		}
		for _, app := range res.Deleted { // it may have been created again since the request
			failed = errors.Join(failed, w.removeUnusedSince(app, files[app], asked))
		}
		for app, deletedAt := range res.Recreated {
			failed = errors.Join(failed, w.removeUnusedSince(app, files[app], deletedAt))
		}
		if apps = apps[n:]; len(apps) == 0 {
			return failed
		}
	}
}

// removeUnusedSince removes those of an app's files that were last used before a time. While the app is being built it
// leaves them for the next report.
func (w *Worker) removeUnusedSince(app string, files []appFile, at time.Time) error {
	files, err := w.unusedSince(files, at)
	if err != nil || len(files) == 0 { // without locking, which would make saveCache skip the app
		return err
	}
	unlock, ok := w.caches.tryLock(app)
	if !ok {
		return nil
	}
	defer unlock()
	files, err = w.unusedSince(files, at)
	for _, f := range files {
		w.log.Info("removing files of a deleted app", "app", app, "dir", f.dir)
		if f.dir == "saved" || f.dir == "cache" {
			err = errors.Join(err, w.states.forget(app))
		}
		switch f.dir {
		case checkoutsDir:
			w.checkouts.drop(app)
		case mirrorUsersDir:
			err = errors.Join(err, w.mirrors.dropUser(f.name))
		default:
			err = errors.Join(err, removeTree(filepath.Join(w.cfg.DataDir, f.dir, f.name)))
		}
	}
	return err
}

func (w *Worker) unusedSince(files []appFile, at time.Time) (unused []appFile, err error) {
	for _, f := range files {
		info, err := os.Lstat(filepath.Join(w.cfg.DataDir, f.dir, f.name))
		if ignoreMissing(err) != nil {
			return nil, err
		}
		if err == nil && info.ModTime().Before(at) {
			unused = append(unused, f)
		}
	}
	return unused, nil
}
