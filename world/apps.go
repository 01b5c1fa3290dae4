package world

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Apps outlive the agents of their machines, but not the world. What keeps them finds its directory in EnvWorld:
// it holds a share of appsLock while it lives, and ends when it can have one of aliveLock, which is the world's
// for as long as that lives, however it ends.
const (
	EnvWorld  = "STARLING_WORLD"
	aliveLock = "alive.lock"
	appsLock  = "apps.lock"

	appsGrace = 30 * time.Second // for apps to end with their world
	appsPause = 10 * time.Millisecond
)

// lock opens a file of dir and takes its lock, which is the descriptor's.
func lock(dir, name string, how int) (fd int, err error) {
	if fd, err = openLock(dir, name); err != nil {
		return -1, err
	}
	return takeLock(fd, how)
}

func openLock(dir, name string) (int, error) {
	return unix.Open(filepath.Join(dir, name), unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
}

// takeLock closes the descriptor if it fails.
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

// While returns a context that ends with ctx, and with the world of a directory. It is for a process that ends then:
// nothing is given back before.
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

// endApps waits until all that were kept for the world have ended.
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
