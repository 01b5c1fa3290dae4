package blobcache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxReserveBytes = 10 << 30
	maxFloorBytes   = 512 << 20

	uploadPause      = time.Minute    // for which the chunks of an unfinished upload are not evicted for disk space
	unusedAfter      = 24 * time.Hour // after which logs, build caches and undeployed artifacts are evicted before listed releases
	trimBatchBytes   = 64 << 20       // bounds how long puts wait for Trim
	maxWriteAttempts = 4
)

// reserveOf returns the free space that a store keeps for other users of its disk by evicting, and the floor below which it
// refuses blobs. Both are shares of what the store could use, so a small store on a crowded disk is not emptied.
func reserveOf(usedBytes, freeBytes int64) (reserve, floor int64) {
	usable := usedBytes + freeBytes
	return min(usable/3, maxReserveBytes), min(usable/16, maxFloorBytes)
}

// Capacity returns the size from which the store evicts.
func (u Usage) Capacity() int64 {
	if !u.Disk.Known {
		return u.MaxBytes
	}
	reserve, _ := reserveOf(u.UsedBytes, u.Disk.FreeBytes)
	return min(u.MaxBytes, u.UsedBytes+u.Disk.FreeBytes-reserve)
}

// usedWithin reports whether an upload or a reader has needed a blob recently, other than as part of a release.
func (b *blob) usedWithin(d time.Duration, now time.Time) bool {
	return !b.released && (now.Sub(b.promised) < d || now.Sub(b.touched) < d)
}

// SuspendEviction keeps all blobs, also beyond the size limit, until resume is called. Pins do not survive a restart, and
// the running release of a rarely deployed app is the least recently used.
func (s *DiskStore) SuspendEviction() (resume func()) {
	set := func(unknown bool) {
		s.index.mu.Lock()
		defer s.index.mu.Unlock()
		s.index.pinsUnknown = unknown
	}
	set(true)
	return func() { set(false) }
}

// Trim evicts until the disk has its reserve again, which other programs may have used.
func (s *DiskStore) Trim() error {
	u := s.Usage()
	for excess := u.UsedBytes - u.Capacity(); excess > 0; {
		freed, err := s.evict(min(excess, trimBatchBytes), false)
		if err != nil || freed == 0 {
			return err
		}
		excess -= freed
	}
	return nil
}

// makeDiskRoom evicts for a blob that is about to be written.
func (s *DiskStore) makeDiskRoom(bytes int64) error {
	u := s.Usage()
	if !u.Disk.Known {
		return nil
	}
	reserve, floor := reserveOf(u.UsedBytes, u.Disk.FreeBytes)
	free := u.Disk.FreeBytes - bytes
	freed, err := s.evict(min(reserve-free, 2*bytes), false) // Trim does the rest
	if free += freed; err == nil {
		freed, err = s.evict(floor-free, true)
	}
	if err == nil && free+freed < floor {
		return fmt.Errorf("%d bytes are kept free for other programs: %w", floor, unix.ENOSPC)
	}
	return err
}

// writeEvicting is writeTemp with eviction. It retries, because free space does not show quotas, inodes or concurrent writes.
func (s *DiskStore) writeEvicting(data []byte) (string, error) {
	if err := s.makeDiskRoom(int64(len(data))); err != nil {
		return "", err
	}
	for attempt := 1; ; attempt++ {
		name, err := s.writeTemp(data)
		if !noSpace(err) || attempt == maxWriteAttempts {
			return name, err
		}
		if freed, evictErr := s.evict(int64(attempt*len(data)), true); freed == 0 || evictErr != nil {
			return "", errors.Join(err, evictErr)
		}
	}
}

// evict deletes at least bytes of unpinned blobs, if it can. Recent uploads are deleted only if urgent, and last.
func (s *DiskStore) evict(bytes int64, urgent bool) (freed int64, errs error) {
	if bytes <= 0 {
		return 0, nil
	}
	s.placing.Lock()
	defer s.placing.Unlock()
	for _, v := range s.index.takeVictims(bytes, urgent, time.Now()) {
		if err := os.Remove(s.path(v)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = errors.Join(errs, fmt.Errorf("evict: %w", err))
		}
		freed += v.bytes
	}
	return freed, errs
}

func (x *index) takeVictims(bytes int64, urgent bool, now time.Time) (victims []blob) {
	x.mu.Lock()
	defer x.mu.Unlock()
	take := func(idle time.Duration) {
		for e := x.lru.Back(); e != nil && bytes > 0 && !x.pinsUnknown; {
			b := e.Value.(*blob)
			if e = e.Prev(); !b.usedWithin(idle, now) {
				x.drop(b)
				victims, bytes = append(victims, *b), bytes-b.bytes
			}
		}
	}
	if take(MaxPromise); urgent {
		take(min(uploadPause, now.Sub(x.manifestAt)))
	}
	return victims
}

// Prefer moves the blobs that are neither in keep nor recently used to the head of the eviction order.
func (s *DiskStore) Prefer(keep map[starling.Digest]bool) {
	x, now := s.index, time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.lru.Front()
	for range x.lru.Len() {
		b := e.Value.(*blob)
		if e = e.Next(); !keep[b.key.digest] && !b.usedWithin(unusedAfter, now) {
			x.lru.MoveToBack(b.elem)
		}
	}
}
