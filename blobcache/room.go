package blobcache

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	tightFill  = 0.9         // from which a cache says that it will soon be full
	refusedFor = time.Minute // that a disk counts as full after it refused a blob, unless it takes another
)

// Disk is what a store knows of the disk that it is on.
type Disk struct {
	Known     bool // false: it is on none, or that does not tell what is free
	FreeBytes int64
	Refuses   bool // it had no space a moment ago; with a quota that happens while much is free
}

// fill returns how near a store is to refusing chunks, from 0 to 1, and whether the disk is why. At its own bound a
// store evicts, so only what is pinned counts there. A disk that ends before that bound makes it evict nothing.
func (u Usage) fill() (share float64, disk bool) {
	switch {
	case u.Disk.Refuses, u.Disk.Known && u.Disk.FreeBytes < starling.MaxChunkBytes:
		return 1, true
	case u.MaxBytes-u.PinnedBytes < starling.MaxChunkBytes:
		return 1, false
	}
	share = float64(u.PinnedBytes) / float64(u.MaxBytes)
	if most := u.UsedBytes + u.Disk.FreeBytes; u.Disk.Known && most < u.MaxBytes {
		return float64(u.UsedBytes) / float64(most), true
	}
	return share, false
}

// Shortage is what the leader is told; nil: there is room.
func (u Usage) Shortage() *rpc.Shortage {
	share, disk := u.fill()
	if share < tightFill {
		return nil
	}
	return &rpc.Shortage{Full: share >= 1, Disk: disk}
}

// refusals remembers the puts for which there was no room.
type refusals struct {
	mu     sync.Mutex
	count  uint64
	byDisk time.Time // the last; zero: a put has succeeded since
}

// note takes the outcome of a put.
func (r *refusals) note(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.byDisk = time.Time{}
	case errors.Is(err, ErrFull):
		r.count++
		if noSpace(err) {
			r.byDisk = time.Now()
		}
	}
}

func noSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// Usage implements Store.
func (s *DiskStore) Usage() Usage {
	u := s.index.usage()
	var st unix.Statfs_t
	if unix.Statfs(s.dir, &st) == nil && st.Blocks > 0 {
		u.Disk = Disk{Known: true, FreeBytes: int64(st.Bavail * uint64(st.Bsize))}
	}
	s.refused.mu.Lock()
	defer s.refused.mu.Unlock()
	u.Refused, u.Disk.Refuses = s.refused.count, time.Since(s.refused.byDisk) < refusedFor
	return u
}
