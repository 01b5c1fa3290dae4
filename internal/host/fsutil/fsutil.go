// Package fsutil provides file locks between processes, durable directory updates, and page cache eviction.
package fsutil

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// ErrLocked says that another process holds a lock.
var ErrLocked = errors.New("another process holds the lock")

// lockEvery is the polling interval while waiting for a lock.
const lockEvery = 20 * time.Millisecond

// Lock takes an exclusive lock on a file, which it creates if necessary. The lock lasts until the file is closed or the
// process exits. If another process holds it, Lock waits up to patience and then returns ErrLocked. Waiting helps if
// the holder is exiting, or was killed while starting a child, which briefly inherits the lock.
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

// Unlock releases a lock and closes its file. Closing alone would leave the lock held by a child between fork and exec.
func Unlock(f *os.File) error {
	if err := errors.Join(unlock(f), f.Close()); err != nil {
		return fmt.Errorf("unlock %s: %w", f.Name(), err)
	}
	return nil
}

// SyncDir fsyncs a directory, so that files created, renamed or removed in it stay so after a power loss.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
