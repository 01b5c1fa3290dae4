package oci

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/go-digest"
)

// Sizes of packs. A machine rewrites a pack if one of its files changes. Other values give every image another digest.
const (
	minPackBytes   = 1 << 20  // except before a large file, and at the end
	largeFileBytes = 4 << 20  // such a file has its own pack; other packs have about this size
	fullPackBytes  = 16 << 20 // no further file is added
)

var errNotATar = errors.New("not a valid tar file")

// splitter divides a layer's tar file into a skeleton and packs.
//
// A pack ends after a file whose path hashes to less than its size, and that hash is the next pack's ID. So a changed, new
// or removed file rarely affects another pack, and a large file that gets another name stays in the same one.
type splitter struct {
	dir   string
	ready func(name string) // gets each file of dir when it is complete

	skeleton skeletonWriter
	packs    []digest.Digest
	taken    map[uint64]bool // IDs
	id       uint64          // of the open or the next pack

	pack      *os.File // nil between packs
	out       *bufio.Writer
	packBytes int64
	listing   listing
	buf       []byte
}

// split writes the layer in a tar file to the new directory dir. It reads in to its end, and compares it with diffID.
func split(in *meter, diffID digest.Digest, dir string, ready func(name string)) (splitLayer, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return splitLayer{}, err
	}
	f, err := createFile(dir, skeletonName)
	if err != nil {
		return splitLayer{}, err
	}
	whole, skeleton := digest.SHA256.Digester(), digest.SHA256.Digester()
	s := &splitter{
		dir: dir, ready: ready, taken: map[uint64]bool{}, out: bufio.NewWriterSize(nil, bufferBytes), buf: make([]byte, bufferBytes),
		skeleton: skeletonWriter{out: bufio.NewWriterSize(io.MultiWriter(f, skeleton.Hash()), bufferBytes)},
	}
	source := &divertedReader{in: bufio.NewReaderSize(io.TeeReader(in, whole.Hash()), bufferBytes), to: &s.skeleton}
	err = s.run(source)
	if errors.Is(err, errNotATar) { // damage in transit is the likelier cause, and the digest shows it
		_, _ = io.Copy(io.Discard, source.in)
	}
	if (err == nil || errors.Is(err, errNotATar)) && whole.Digest() != diffID {
		err = mismatch(diffID, whole.Digest())
	}
	if err := errors.Join(err, s.endPack(), s.skeleton.close(), f.Close()); err != nil {
		return splitLayer{}, err
	}
	ready(skeletonName)
	return splitLayer{DiffID: diffID, Size: in.n, Skeleton: skeleton.Digest(), Packs: s.packs}, nil
}

func createFile(dir, name string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// divertedReader copies what it reads to a writer that cannot fail, and that may change between reads.
type divertedReader struct {
	in  io.Reader
	to  io.Writer
	err error // of in, other than io.EOF
}

func (d *divertedReader) Read(p []byte) (int, error) {
	n, err := d.in.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		d.err = err
	}
	_, _ = d.to.Write(p[:n])
	return n, err
}

// explain returns the cause of an error of a tar.Reader that reads from d.
func (d *divertedReader) explain(err error) error {
	if d.err != nil {
		return d.err
	}
	return fmt.Errorf("%w: %w", errNotATar, err)
}

func (s *splitter) run(source *divertedReader) error {
	r := tar.NewReader(source)
	for range MaxFiles + 1 {
		h, err := r.Next()
		switch {
		case errors.Is(err, io.EOF) && source.err == nil:
			_, err = io.Copy(io.Discard, source) // the diffID also covers what follows the last entry
			return err
		case err != nil:
			return source.explain(err)
		case hasPlainContent(h):
			if err := s.addFile(h, r, source); err != nil {
				return err
			}
		}
	}
	return errTooManyFiles
}

// hasPlainContent reports whether the bytes after a header are the content of a regular file. Others stay in the skeleton.
func hasPlainContent(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return false
		}
	}
	return h.Typeflag == tar.TypeReg && h.Size > 0
}

func (s *splitter) addFile(h *tar.Header, content io.Reader, source *divertedReader) error {
	if h.Size > MaxBytes {
		return errTooLarge
	}
	if h.Size >= largeFileBytes || s.packBytes >= fullPackBytes {
		if err := s.endPack(); err != nil {
			return err
		}
	}
	if err := s.beginPack(); err != nil {
		return err
	}
	sum := sha256.New()
	source.to = sum
	for left := h.Size; left > 0; {
		n, err := io.ReadFull(content, s.buf[:min(left, bufferBytes)])
		if err != nil {
			return source.explain(err)
		}
		if _, err := s.out.Write(s.buf[:n]); err != nil {
			return err
		}
		left -= int64(n)
	}
	source.to = &s.skeleton
	file := record{kind: recordFile, size: h.Size, sum: contentSum(sum.Sum(nil))}
	s.skeleton.add(&file)
	s.listing.add(&file)
	s.packBytes += h.Size
	path := sha256.Sum256([]byte(h.Name))
	id := binary.BigEndian.Uint64(path[:])
	if s.packBytes < minPackBytes || id%largeFileBytes >= uint64(h.Size) {
		return nil
	}
	err := s.endPack()
	s.id = id
	return err
}

// beginPack does nothing while a pack is open.
func (s *splitter) beginPack() (err error) {
	if s.pack != nil {
		return nil
	}
	for s.taken[s.id] {
		s.id++
	}
	s.taken[s.id] = true
	s.skeleton.add(&record{kind: recordPack, pack: s.id})
	s.pack, err = createFile(s.dir, packName(s.id))
	s.out.Reset(s.pack)
	return err
}

func (s *splitter) endPack() error {
	if s.pack == nil {
		return nil
	}
	err := errors.Join(s.out.Flush(), s.pack.Close())
	if s.pack, s.packBytes, s.packs = nil, 0, append(s.packs, s.listing.end()); err == nil {
		s.ready(packName(s.id))
	}
	return err
}
