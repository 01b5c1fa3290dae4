package agent

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// A goal is saved before it is acted on, so a release that fills the disk could block its own rollback.
// The reserve is a file whose space is given up when a record does not fit.

const (
	reserveName  = "reserve"
	reserveBytes = 1 << 20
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
func (a *Agent) writeRecord(path string, b []byte) error {
	reserve := filepath.Join(a.conf.DataDir, reserveName)
	err := writeDurably(path, b)
	if isDiskFull(err) {
		if os.Truncate(reserve, 0) == nil {
			return writeDurably(path, b)
		}
	} else if st, statErr := os.Stat(reserve); err == nil && (statErr != nil || st.Size() < reserveBytes) && roomForReserve(a.conf.DataDir) {
		a.fillReserve()
	}
	return err
}

func roomForReserve(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Bavail*uint64(st.Bsize) >= 4*reserveBytes
}
