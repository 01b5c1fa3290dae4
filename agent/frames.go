package agent

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"sync"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// frames caches a release's chunks in the compressed form in which they arrived, so that this machine can serve them
// without compressing them again. The cache is dropped when the swarm goes idle, because later requests are rare. It is
// an unlinked file, which disappears with the process. Safe for concurrent use.
type frames struct {
	dir  string // where the file is made
	most int64  // capacity in bytes; further chunks are served less compactly

	mu   sync.RWMutex // held for reading while file is in use
	file *os.File     // nil: nothing is kept, or not any more
	end  int64
	at   map[starling.Digest]frameAt
	over bool // the cache accepts no more frames
}

// frameAt locates a frame in the file.
type frameAt struct {
	from  int64
	bytes int
	sum   uint32 // CRC-32C
}

// warmFrameBytes is how much of the newest data stays in the page cache. The rest is evicted to leave room for apps.
const warmFrameBytes = 32 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// keep stores a chunk's frame. After an error the chunk is still served, only less compactly.
func (f *frames) keep(d starling.Digest, frame []byte) error {
	from, ok, err := f.room(len(frame))
	if !ok || err != nil {
		return err
	}
	f.mu.RLock()
	if f.file == nil {
		f.mu.RUnlock()
		return nil
	}
	if _, err = f.file.WriteAt(frame, from); err == nil {
		err = f.cool(from-warmFrameBytes, len(frame))
	}
	f.mu.RUnlock()
	if err != nil {
		return errors.Join(fmt.Errorf("store a frame: %w", err), f.drop()) // the disk is full: others need the space more
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file != nil {
		f.at[d] = frameAt{from, len(frame), crc32.Checksum(frame, castagnoli)}
	}
	return nil
}

// cool evicts n bytes from the page cache, ignoring negative offsets. The caller holds mu.
func (f *frames) cool(from int64, n int) error {
	if end := from + int64(n); end > 0 {
		from = max(0, from)
		return fsutil.Evict(f.file, from, end-from)
	}
	return nil
}

// room allocates n bytes in the file. It returns false if the cache is full or dropped.
func (f *frames) room(n int) (from int64, ok bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.over || f.end+int64(n) > f.most {
		return 0, false, nil
	}
	if f.file == nil {
		file, err := os.CreateTemp(f.dir, "frames-*")
		if err == nil {
			err = os.Remove(file.Name())
		}
		if err != nil {
			f.over = true
			return 0, false, fmt.Errorf("keep frames: %w", err)
		}
		f.file, f.at = file, map[starling.Digest]frameAt{}
	}
	from, f.end = f.end, f.end+int64(n)
	return from, true, nil
}

func (f *frames) has(d starling.Digest) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	_, ok := f.at[d]
	return ok
}

// read reads the frame of a chunk into buf, or into a larger one if buf is too short; false: it is not kept.
func (f *frames) read(d starling.Digest, buf []byte) ([]byte, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	w, ok := f.at[d]
	if !ok {
		return nil, false
	}
	if cap(buf) < w.bytes {
		buf = make([]byte, w.bytes)
	}
	buf = buf[:w.bytes]
	if _, err := f.file.ReadAt(buf, w.from); err != nil || crc32.Checksum(buf, castagnoli) != w.sum {
		return nil, false // the caller falls back on the chunk itself
	}
	if w.from+warmFrameBytes < f.end && f.cool(w.from, w.bytes) != nil {
		return nil, false
	}
	return buf, true
}

// drop discards all frames and disables the cache.
func (f *frames) drop() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.over = true
	if f.file == nil {
		return nil
	}
	err := f.file.Close()
	f.file, f.at = nil, nil
	return err
}
