package basestore

import "golang.org/x/sys/unix"

// freeShare divides the free space to give the most that OpenShare uses.
const freeShare = 10

// OpenShare is Open for a disk that other programs need: it lowers the limit to a tenth of the free space.
func OpenShare(dir string, limitBytes int64) (*Store, error) {
	s, err := Open(dir, limitBytes)
	if err != nil {
		return nil, err
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return nil, err
	}
	s.limitBytes = min(limitBytes, int64(disk.Bavail)*disk.Bsize/freeShare)
	return s, nil
}
