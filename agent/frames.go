package agent

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"sync"

	"github.com/starlingdeploy/starling/internal/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// frames keeps the chunks of a release compressed, as they came, so that this machine passes them on
// without compressing them again: until it rests, since hardly anybody asks later. They lie in
// a file without a name, which is gone with the process. Safe for concurrent use.
type frames struct {
	dir  string // where the file is made
	most int64  // bytes that are kept: the rest is sent longer than it came

	mu   sync.RWMutex // held for reading while file is in use
	file *os.File     // nil: nothing is kept, or not any more
	end  int64
	at   map[starling.Digest]frameAt
	over bool // nothing more is kept
}

// frameAt is where a frame is.
type frameAt struct {
	from  int64
	bytes int
	sum   uint32 // CRC-32C
}

// warmFrameBytes written last stay in the page cache, which belongs to what else runs on the machine.
const warmFrameBytes = 32 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// keep keeps the frame of a chunk. An error does no harm but that the chunk is sent longer than it came.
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

// cool takes n bytes out of the page cache, those of them that are in the file. The caller holds mu.
func (f *frames) cool(from int64, n int) error {
	if end := from + int64(n); end > 0 {
		from = max(0, from)
		return fsutil.Evict(f.file, from, end-from)
	}
	return nil
}

// room finds a place for n bytes; false: nothing more is kept.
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
		return nil, false // the chunk itself does as well
	}
	if w.from+warmFrameBytes < f.end && f.cool(w.from, w.bytes) != nil {
		return nil, false
	}
	return buf, true
}

// drop lets go of all frames, and keeps no more.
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
