package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"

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

// KeepReadOnly makes a directory read-only in the mount namespace of a process, until ctx ends. It adds a bind mount,
// because the kernel refuses to remount a file system that has writers. Descriptors that are already open remain writable.
func KeepReadOnly(ctx context.Context, pid int, at string) error {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if errors.Is(err, os.ErrNotExist) {
		return nil // the process has exited
	} else if err != nil {
		return err
	}
	return errors.Join(onDisposableThread(func() error { return keepReadOnly(ctx, namespace, at) }), namespace.Close())
}

// onDisposableThread calls f on a thread that ends afterwards. That excludes the main thread.
func onDisposableThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != os.Getpid() {
			done <- f()
			return
		}
		defer runtime.UnlockOSThread()
		done <- onDisposableThread(f)
	}()
	return <-done
}

func keepReadOnly(ctx context.Context, namespace *os.File, at string) error {
	if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS)); err != nil {
		return fmt.Errorf("enter %s: %w", namespace.Name(), err)
	}
	if err := unix.Mount(at, at, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind %s: %w", at, err)
	}
	err := unix.Mount("", at, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
	if err == nil {
		<-ctx.Done()
		// Directories that were opened meanwhile keep using this mount, so it must become writable too.
		err = unix.Mount("", at, "", unix.MS_BIND|unix.MS_REMOUNT, "")
	}
	return errors.Join(os.NewSyscallError("remount "+at, err), Unmount(at))
}
