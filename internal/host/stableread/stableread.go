// Package stableread detects that a file was modified while it was being read.
//
// Timestamps cannot decide that: chmod, link and touch change them but not the content, while writes through mmap or
// within one clock tick do the opposite. They only select the files that are read again and compared.
package stableread

import (
	"context"
	"errors"
	"hash/maphash"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// settleTime is the age from which a ctime is trusted. A write through mmap updates it only after each writeback.
	settleTime = 2 * time.Minute
	// maxComparisons is how often the content must be equal if the ctime keeps changing. One comparison could be
	// misled by content that alternates.
	maxComparisons = 8
	bufferBytes    = 256 << 10
)

// ErrChanged means that the bytes that were read may mix several versions of a file.
var ErrChanged = errors.New("the file changed while it was being read")

// Guard checks one sequential read from the start of a file. A nil Guard accepts everything.
type Guard struct {
	fd     int
	ctime  time.Time
	recent bool
	hash   maphash.Hash
	bytes  int64
}

// Begin must be called before the first read. The descriptor has to stay open until Check returns.
func Begin(fd int) (*Guard, error) {
	g := &Guard{fd: fd}
	_, err := g.Touched()
	g.recent = time.Since(g.ctime) < settleTime
	return g, err
}

// Add records the next bytes that were read.
func (g *Guard) Add(p []byte) {
	if g != nil {
		_, _ = g.hash.Write(p) // never fails
		g.bytes += int64(len(p))
	}
}

// Touched reports whether the ctime has changed since the guard last read it.
func (g *Guard) Touched() (bool, error) {
	var st unix.Stat_t
	if err := unix.Fstat(g.fd, &st); err != nil {
		return false, err
	}
	before := g.ctime
	g.ctime = time.Unix(st.Ctim.Unix())
	return !g.ctime.Equal(before), nil
}

// Check returns ErrChanged unless the file still begins with the recorded bytes.
func (g *Guard) Check(ctx context.Context) error {
	if g == nil {
		return nil
	}
	for range maxComparisons {
		if touched, err := g.Touched(); err != nil || !touched && !g.recent {
			return err
		}
		if err := g.compare(ctx); err != nil {
			return err
		}
		g.recent = false
	}
	return nil
}

func (g *Guard) compare(ctx context.Context) error {
	var again maphash.Hash
	again.SetSeed(g.hash.Seed())
	buf := make([]byte, min(g.bytes, bufferBytes))
	for at := int64(0); at < g.bytes; {
		n, err := unix.Pread(g.fd, buf[:min(g.bytes-at, bufferBytes)], at)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case n == 0:
			return ErrChanged
		}
		_, _ = again.Write(buf[:n]) // never fails
		at += int64(n)
	}
	if again.Sum64() != g.hash.Sum64() {
		return ErrChanged
	}
	return nil
}
