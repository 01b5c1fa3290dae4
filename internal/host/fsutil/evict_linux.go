package fsutil

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Evict waits until a range is written to the disk, though not durably, and drops it
// from the page cache.
func Evict(f *os.File, at, n int64) error {
	const wait = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	for {
		err := unix.SyncFileRange(int(f.Fd()), at, n, wait)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.ENOSYS), errors.Is(err, unix.ESPIPE), errors.Is(err, unix.EINVAL): // not supported for this file
			return nil
		case err != nil:
			return &os.PathError{Op: "sync_file_range", Path: f.Name(), Err: err}
		}
		break
	}
	_ = unix.Fadvise(int(f.Fd()), at, n, unix.FADV_DONTNEED) // only a hint
	return nil
}
