package faults

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const diskSource = "starling-bench"

// MountDisk mounts a tmpfs. The caller must have its own mount namespace.
func MountDisk(at string, bytes uint64) error {
	if err := os.MkdirAll(at, 0o700); err != nil {
		return err
	}
	if err := unix.Mount(diskSource, at, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", bytes)); err != nil {
		return fmt.Errorf("mount a tmpfs at %s: %w", at, err)
	}
	return nil
}

// Unmount detaches the topmost mount at a path.
func Unmount(at string) error {
	return os.NewSyscallError("unmount "+at, unix.Unmount(at, unix.MNT_DETACH))
}

// ResizeDisk changes the size of a disk from MountDisk.
func ResizeDisk(at string, bytes uint64) error {
	if err := unix.Mount(diskSource, at, "tmpfs", unix.MS_REMOUNT, fmt.Sprintf("size=%d", max(1, bytes))); err != nil { // 0 means unlimited
		return fmt.Errorf("resize %s to %d bytes: %w", at, bytes, err)
	}
	return nil
}

// FillDisk shrinks a disk to its content. Concurrent writes make that fail, so each attempt leaves more room.
func FillDisk(at string) error {
	var err error
	for room := uint64(0); room <= 1<<20; room = 2*room + 64<<10 {
		var now unix.Statfs_t
		if err := unix.Statfs(at, &now); err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		if err = ResizeDisk(at, (now.Blocks-now.Bfree)*uint64(now.Bsize)+room); err == nil {
			return nil
		}
	}
	return err
}

// MakeReadOnly covers a directory with a read-only mount of itself, because the kernel refuses to remount a file
// system that has writers. Descriptors that are already open remain writable. It needs Linux 5.12.
func MakeReadOnly(at string) (repair func() error, err error) {
	fd, err := unix.OpenTree(unix.AT_FDCWD, at, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("clone the mount %s: %w", at, err)
	}
	if err = unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err == nil {
		err = unix.MoveMount(fd, "", unix.AT_FDCWD, at, unix.MOVE_MOUNT_F_EMPTY_PATH)
	}
	if err = errors.Join(err, unix.Close(fd)); err != nil {
		return nil, fmt.Errorf("make %s read-only: %w", at, err)
	}
	return func() error {
		// Directories that were opened meanwhile keep using this mount, so it must become writable too.
		return errors.Join(unix.MountSetattr(unix.AT_FDCWD, at, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}), Unmount(at))
	}, nil
}
