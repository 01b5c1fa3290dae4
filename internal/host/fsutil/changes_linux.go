package fsutil

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// TracksChanges reports whether the file system of dir is known to update a file's ctime for every modification. tmpfs
// does not for writes through a memory mapping, and network file systems cache times.
func TracksChanges(dir *os.Root) (bool, error) {
	f, err := dir.Open(".")
	if err != nil {
		return false, err
	}
	var st unix.Statfs_t
	err = errors.Join(os.NewSyscallError("fstatfs", unix.Fstatfs(int(f.Fd()), &st)), f.Close())
	return st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC || uint32(st.Type) == unix.BTRFS_SUPER_MAGIC, err
}
