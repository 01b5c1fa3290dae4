package selftest

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A disk is full when less than minFreeBytes and less than minFreePercent of it are available.
const (
	minFreeBytes   = 64 << 20
	minFreePercent = 2
)

func checkSpace(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	if free := st.Bavail * uint64(st.Bsize); free < minFreeBytes && 100*st.Bavail < minFreePercent*st.Blocks {
		return fmt.Errorf("%s has %d MiB free: %w", dir, free>>20, unix.ENOSPC)
	}
	return nil
}

// createUnnamed opens a file that no crash can leave behind. Not every file system supports that.
func createUnnamed(dir string) (*os.File, bool) {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
	return f, err == nil
}
