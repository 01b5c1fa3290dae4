package selftest

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A disk is full when less than minFreePercent of it is available, but that threshold is within these bounds.
const (
	minFreePercent        = 2
	lowestThresholdBytes  = 2 << 20 // more than a machine's reserve, which it releases on a full disk
	highestThresholdBytes = 64 << 20
)

func checkSpace(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	free, size := st.Bavail*uint64(st.Bsize), st.Blocks*uint64(st.Bsize)
	if size > 0 && free < min(max(size/100*minFreePercent, lowestThresholdBytes), highestThresholdBytes) { // some file systems report no size
		return fmt.Errorf("%s has %d MiB free: %w", dir, free>>20, unix.ENOSPC)
	}
	return nil
}

// createUnnamed opens a file that no crash can leave behind. Not every file system supports that.
func createUnnamed(dir string) (*os.File, bool) {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
	return f, err == nil
}
