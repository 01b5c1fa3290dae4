package pristine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// maxTickPolls bounds the wait for the next file timestamp, at one poll per millisecond. A kernel tick is at most 10 ms.
const maxTickPolls = 30

// Seal records a complete checkout of commit, whose submodules are still empty.
//
// Unless the record was empty, Seal also gives all files the modification time at, and updates .git/index to match. Tools
// that compare times with their caches then find every file new, as in a fresh checkout. Nanoseconds are added to
// preserve the order of the first checkout's times, so make applies the same rules between committed files, whichever of
// them have changed.
func (r *Record) Seal(checkout, commit string, at time.Time) error {
	x, err := readIndex(checkout, commit)
	if err != nil {
		return err
	}
	s := sealing{Record: r, renew: r.Len() > 0, at: at.UnixNano(), pending: make(map[string]*indexEntry, len(x.entries))}
	s.adopt(x)
	err = inRoot(checkout, func(d dir) error {
		if err := s.directory(d); err != nil {
			return err
		}
		return awaitTick(d, s.newest)
	})
	switch {
	case err != nil:
		return err
	case len(s.pending) > 0:
		return fmt.Errorf("the checkout lacks %d files", len(s.pending))
	case s.renew:
		return x.write()
	}
	r.rankTimes()
	return nil
}

// sealing is the state of one Seal.
type sealing struct {
	*Record
	renew   bool
	at      int64
	pending map[string]*indexEntry // files not yet found
	newest  int64                  // the latest time of any file
}

// adopt replaces the record's files with those of an index, without their stamps.
func (s *sealing) adopt(x *index) {
	previous := s.files
	s.files, s.byInode = make(map[string]*file, len(x.entries)), make(map[uint64]*file, len(x.entries))
	s.dirs, s.conversions, s.submodules = map[string]dirState{}, x.conversions(), false
	var order int64
	for i := range x.entries {
		e := &x.entries[i]
		if e.mode == submoduleMode {
			s.submodules = true
			continue
		}
		f := previous[e.path]
		if f == nil {
			f = &file{order: order} // git would have written it right after the preceding file
		}
		if !f.retained {
			s.versions++
			f.blob, f.version = e.blob, s.versions
		}
		s.files[e.path], s.pending[e.path], order = f, e, f.order
	}
}

func (s *sealing) directory(d dir) (err error) {
	if s.dirs[d.prefix], err = d.state(); err != nil {
		return err
	}
	if err := s.touch(d, ".", 0); err != nil {
		return err
	}
	return d.each(func(name string) error {
		path := d.prefix + name
		if path == gitDir {
			return nil
		}
		e, f := s.pending[path], s.files[path]
		if e == nil {
			return d.in(name, s.directory)
		}
		if err := s.touch(d, name, f.order); err != nil {
			return err
		}
		st, err := d.stat(name)
		if err != nil {
			return err
		}
		e.setStat(&st)
		f.stamp, s.byInode[st.Ino] = stampOf(&st), f
		s.newest = max(s.newest, f.stamp.ctime, f.stamp.mtime)
		delete(s.pending, path)
		return nil
	})
}

func (s *sealing) touch(d dir, name string, order int64) error {
	if !s.renew {
		return nil
	}
	return d.touch(name, unix.NsecToTimespec(s.at+order))
}

func (r *Record) rankTimes() {
	times := make([]int64, 0, len(r.files))
	for _, f := range r.files {
		times = append(times, f.stamp.mtime)
	}
	slices.Sort(times)
	for _, f := range r.files {
		rank, _ := slices.BinarySearch(times, f.stamp.mtime)
		f.order = int64(rank)
	}
}

// awaitTick waits until the file system's time is after newest, so that any later modification changes a ctime.
func awaitTick(d dir, newest int64) error {
	for range maxTickPolls {
		if err := d.touch(".", unix.Timespec{Nsec: unix.UTIME_NOW}); err != nil {
			return err
		}
		if st, err := d.stat("."); err != nil || st.Ctim.Nano() > newest {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return errors.New("the file system's timestamps are too coarse")
}
