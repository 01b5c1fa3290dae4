package blobcache

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	nearlyFullRatio = 0.9         // fill ratio from which a cache reports that it is nearly full
	refusedFor      = time.Minute // how long a disk counts as full after a put failed for lack of space, unless another succeeds
)

// Disk describes the file system that holds a store.
type Disk struct {
	Known     bool // false if the store is in memory, or the free space is unknown
	FreeBytes int64
	Refuses   bool // a recent put failed for lack of space, which a quota can cause despite FreeBytes
}

// fill returns how close a store is to refusing chunks, from 0 to 1, and whether the disk is the limit. Only pinned
// bytes count, since the rest can be evicted.
func (u Usage) fill() (share float64, disk bool) {
	switch {
	case u.Disk.Refuses, u.Disk.Known && u.Disk.FreeBytes+u.UsedBytes-u.PinnedBytes < starling.MaxChunkBytes:
		return 1, true
	case u.MaxBytes-u.PinnedBytes < starling.MaxChunkBytes:
		return 1, false
	}
	share = float64(u.PinnedBytes) / float64(u.MaxBytes)
	if most := u.UsedBytes + u.Disk.FreeBytes; u.Disk.Known && most < u.MaxBytes {
		return float64(u.PinnedBytes) / float64(most), true
	}
	return share, false
}

// Shortage returns the lack of space to report to the leader, or nil if there is enough.
func (u Usage) Shortage() *rpc.Shortage {
	share, disk := u.fill()
	if share < nearlyFullRatio {
		return nil
	}
	return &rpc.Shortage{Full: share >= 1, Disk: disk}
}

// refusals remembers the puts for which there was no room.
type refusals struct {
	mu     sync.Mutex
	count  uint64
	byDisk time.Time // when the disk last had no space; zero if a put has succeeded since
}

// note records the result of a put.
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

// waitsInVain reports whether peer is a cache of this region that asks to wait for a chunk which this full cache could not store.
func (s *Server) waitsInVain(peer starling.Identity, q request) bool {
	if q.arg == 0 || s.cfg.Store == nil || !peer.Has(starling.RoleCache) || peer.Region != s.cfg.Region {
		return false
	}
	if _, held := s.cfg.Source.Stat(q.digest); held {
		return false
	}
	share, _ := s.cfg.Store.Usage().fill()
	return share >= 1
}
