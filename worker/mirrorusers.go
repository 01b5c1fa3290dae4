package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// mirrorUsersDir, in the data directory, has an empty file <mirror>.<app> for each app that has used a mirror, dated at
// the last use. Only the worker knows this of submodules and of an app's earlier sources.
const mirrorUsersDir = "mirror-users"

func (m *mirrors) usersDir() string { return filepath.Join(filepath.Dir(m.dir), mirrorUsersDir) }

// forApp returns the same mirrors, which record the app as their user.
func (m *mirrors) forApp(app string) *mirrors {
	c := *m
	c.app = app
	return &c
}

// recordUser records that the app uses a mirror now.
func (m *mirrors) recordUser(mirror string) error {
	path, now := filepath.Join(m.usersDir(), mirror+"."+filepath.Base(m.app)), time.Now()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return fmt.Errorf("mirror: %w", err)
	}
	return os.Chtimes(path, now, now)
}

// dropUser removes a file of mirrorUsersDir, and the mirror with its last user. It skips a mirror that is in use.
func (m *mirrors) dropUser(file string) error {
	mirror, _, _ := strings.Cut(file, ".")
	if mirror == "" { // not a file of recordUser
		return nil
	}
	unlock, ok := m.locks.tryLock(mirror)
	if !ok {
		return nil
	}
	defer unlock()
	users, err := os.ReadDir(m.usersDir())
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(users, func(e os.DirEntry) bool { return e.Name() != file && strings.HasPrefix(e.Name(), mirror+".") }) {
		if err := removeTree(filepath.Join(m.dir, mirror)); err != nil {
			return err
		}
	}
	return os.Remove(filepath.Join(m.usersDir(), file)) // last, so that an interrupted removal is repeated
}

// forgetUsers removes the users of a mirror that the caller has locked and removed.
func (m *mirrors) forgetUsers(mirror string) error {
	users, err := os.ReadDir(m.usersDir())
	for _, e := range users {
		if strings.HasPrefix(e.Name(), mirror+".") {
			err = errors.Join(err, os.Remove(filepath.Join(m.usersDir(), e.Name())))
		}
	}
	return err
}

// adoptMirrors asks the leader which apps use the mirrors, because a stored mirror may have no record of that.
func (w *Worker) adoptMirrors(ctx context.Context) error {
	entries, err := os.ReadDir(w.mirrors.dir)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(entries, rpc.MaxWorkerDiskNames) {
		keys := make([]string, len(batch))
		for i, e := range batch {
			keys[i], _, _ = strings.Cut(e.Name(), "-")
		}
		res, err := w.reportDisk(ctx, rpc.WorkerDisk{Repositories: keys})
		if err != nil {
			return err
		}
		for i, e := range batch {
			for _, app := range res.Sources[keys[i]] {
				if err := w.mirrors.forApp(app).recordUser(e.Name()); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
