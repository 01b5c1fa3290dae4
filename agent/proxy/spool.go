package proxy

import (
	"io"
	"os"
	"sync/atomic"
)

const (
	spoolMemoryBytes = 64 << 10 // of one body; the rest goes to a file
	// maxSpooledBytes bounds the bodies of all requests together, unless a single one may be larger.
	maxSpooledBytes = 1 << 30
)

// spool holds a request's body, as the client sent it, until it is complete.
type spool struct {
	limit    int64
	disk     *atomic.Int64 // bytes in the files of all spools
	progress func()

	memory []byte
	file   *os.File
	inFile int64
}

// Write implements io.Writer. Its errors are failures.
func (s *spool) Write(b []byte) (int, error) {
	s.progress()
	size := int64(len(b))
	if int64(len(s.memory))+s.inFile+size > s.limit {
		return 0, errBodyTooLarge
	}
	if s.file == nil && len(s.memory)+len(b) <= spoolMemoryBytes {
		s.memory = append(s.memory, b...)
		return len(b), nil
	}
	if s.inFile += size; s.disk.Add(size) > max(maxSpooledBytes, s.limit) || s.file == nil && s.create() != nil {
		return 0, errSpoolFull
	}
	if _, err := s.file.Write(b); err != nil {
		return 0, errSpoolFull
	}
	return len(b), nil
}

// create prefers /var/tmp, because /tmp is often in memory.
func (s *spool) create() (err error) {
	for _, dir := range []string{"/var/tmp", os.TempDir()} {
		if s.file, err = os.CreateTemp(dir, "starling-request-"); err == nil {
			return os.Remove(s.file.Name())
		}
	}
	return err
}

// sendTo sends head and the body, and closes the spool. A failure of app is a writeError.
func (s *spool) sendTo(app io.Writer, head []byte) error {
	defer s.close()
	if _, err := app.Write(append(head, s.memory...)); err != nil {
		return writeError{err}
	}
	buffer := readBuffers.Get().(*[readBufferBytes]byte)
	defer readBuffers.Put(buffer)
	for at := int64(0); at < s.inFile; at += readBufferBytes {
		piece := buffer[:min(readBufferBytes, s.inFile-at)]
		if _, err := s.file.ReadAt(piece, at); err != nil {
			return err
		}
		if _, err := app.Write(piece); err != nil {
			return writeError{err}
		}
	}
	return nil
}

func (s *spool) close() {
	if s == nil {
		return
	}
	s.disk.Add(-s.inFile)
	if s.file != nil {
		_ = s.file.Close() // it has no name, so nothing of it remains
	}
}
