package agent

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// A goal is saved before it is acted on, so a release that fills the disk could block its own rollback.
// The reserve is a file whose space is given up when a record does not fit. A process that keeps writing takes
// whatever is freed, so half is kept for stops, drains and rollbacks, and given up in steps.

const (
	reserveName      = "reserve"
	reserveBytes     = 1 << 20
	reserveStepBytes = 32 << 10
)

// fillReserve allocates the reserve, if there is room.
func (a *Agent) fillReserve() {
	f, err := os.OpenFile(filepath.Join(a.conf.DataDir, reserveName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		err = errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, reserveBytes), f.Close())
	}
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		a.log.Warn("cannot reserve disk space for rollbacks", "error", err)
	}
}

// writeRecord is writeDurably, with the reserve's space if the disk is full. It renews the reserve otherwise.
func (a *Agent) writeRecord(path string, b []byte, urgent bool) error {
	err := writeDurably(path, b)
	a.disk.reserve.Lock()
	defer a.disk.reserve.Unlock()
	reserve, size := filepath.Join(a.conf.DataDir, reserveName), int64(0)
	if st, err := os.Stat(reserve); err == nil {
		size = st.Size()
	}
	if err == nil && size < reserveBytes && roomForReserve(a.conf.DataDir) {
		a.fillReserve()
	}
	keep := int64(reserveBytes / 2)
	if urgent {
		keep = 0
	}
	for isDiskFull(err) {
		if err = writeDurably(path, b); !isDiskFull(err) || size <= keep { // another app may have freed space already
			break
		}
		size = max(keep, min(size-reserveStepBytes, reserveBytes/2))
		if truncateErr := os.Truncate(reserve, size); truncateErr != nil {
			return errors.Join(err, truncateErr)
		}
	}
	return err
}

func roomForReserve(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Bavail*uint64(st.Bsize) >= 4*reserveBytes
}
