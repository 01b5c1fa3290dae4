package devcluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Apps outlive their machines' agents, but must stop with the world. Keepers and proxies find the world's directory in
// EnvWorld, and hold a shared lock on appsLock while they run. They exit once they can lock aliveLock, which the world
// holds until it is closed or its process dies.
const (
	EnvWorld  = "STARLING_WORLD"
	aliveLock = "alive.lock"
	appsLock  = "apps.lock"

	appsGrace = 30 * time.Second // for apps to end with their world
	appsPause = 10 * time.Millisecond
)

// lock opens and flocks a file in dir. The lock lasts until the descriptor is closed.
func lock(dir, name string, how int) (fd int, err error) {
	if fd, err = openLock(dir, name); err != nil {
		return -1, err
	}
	return takeLock(fd, how)
}

func openLock(dir, name string) (int, error) {
	return unix.Open(filepath.Join(dir, name), unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
}

// takeLock flocks fd, and closes it on failure.
func takeLock(fd, how int) (_ int, err error) {
	for {
		if err = unix.Flock(fd, how); !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// While returns a context that is cancelled when ctx ends or the world in dir stops. The process must exit then,
// because only that releases its locks.
func While(ctx context.Context, dir string) (context.Context, error) {
	if _, err := lock(dir, appsLock, unix.LOCK_SH); err != nil {
		return nil, fmt.Errorf("join the world: %w", err)
	}
	alive, err := openLock(dir, aliveLock) // now, because a proxy is about to drop its privileges
	if err != nil {
		return nil, fmt.Errorf("join the world: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = takeLock(alive, unix.LOCK_SH) // a failure ends the process too
	}()
	return ctx, nil
}

// endApps releases aliveLock and waits until the world's keepers and proxies have exited.
func (w *World) endApps() error {
	if err := unix.Close(w.alone); err != nil {
		return err
	}
	for end := time.Now().Add(appsGrace); ; time.Sleep(appsPause) {
		fd, err := lock(w.Dir, appsLock, unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			return unix.Close(fd)
		case errors.Is(err, unix.ENOENT):
			return nil // the folder is gone
		case !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(end):
			return fmt.Errorf("apps of the world still run: %w", err)
		}
	}
}
