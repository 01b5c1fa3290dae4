// Package fsutil has what several packages need alike of files: locks between processes, directories that survive
// the loss of power, and the page cache.
package fsutil

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// ErrLocked says that another process holds a lock.
var ErrLocked = errors.New("another process holds the lock")

// lockEvery is the pause between two looks at a lock that is waited for.
const lockEvery = 20 * time.Millisecond

// Lock takes the lock of a file, which it creates if need be, for as long as this process lives and keeps the file open.
// If another process has it, that is waited for no longer than patience: it may be just ending, or have been killed while
// it started another one, which has the lock for a moment. Then it fails with ErrLocked.
func Lock(name string, patience time.Duration) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	for end := time.Now().Add(patience); ; time.Sleep(lockEvery) {
		err = tryLock(f)
		if !errors.Is(err, errHeld) || !time.Now().Before(end) {
			break
		}
	}
	switch {
	case err == nil:
		return f, nil
	case errors.Is(err, errHeld):
		err = ErrLocked
	default:
		err = &os.PathError{Op: "lock", Path: name, Err: err}
	}
	return nil, errors.Join(err, f.Close())
}

// Unlock gives a lock up at once. To close the file alone would leave it to a process that is just being started.
func Unlock(f *os.File) error {
	if err := errors.Join(unlock(f), f.Close()); err != nil {
		return fmt.Errorf("unlock %s: %w", f.Name(), err)
	}
	return nil
}

// SyncDir makes the names in a directory survive the loss of power: files that were created there, renamed or removed.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
