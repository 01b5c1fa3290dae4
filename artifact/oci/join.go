package oci

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/opencontainers/go-digest"
)

// joiner reads a split layer as the tar file that it was. Nothing that it has returned is verified until finish succeeds.
//
// A hollow joiner returns zeros in place of the content of files, and can seek over it. It reads that content only to
// verify it, and not even then if the pack is trusted.
type joiner struct {
	ctx     context.Context
	dir     string
	layer   *splitLayer
	hollow  bool
	trusted func(pack digest.Digest) bool

	skeleton *os.File
	sum      digest.Digester // of the skeleton
	in       *bufio.Reader
	offset   int64 // in the tar file, of the end of the record
	record   record
	left     int64 // bytes of the record that are still to be returned
	err      error // final

	packs    int // begun so far
	pack     uint64
	packFile *os.File // opened by the first read
	listing  listing
	at, end  int64     // in the pack: the part of the current file that has not been hashed
	content  hash.Hash // of the current file
	buf      []byte
}

// openJoiner opens the layer in dir. trusted is nil if the joiner is to return the content. The caller calls close.
func openJoiner(ctx context.Context, dir string, layer *splitLayer, trusted func(pack digest.Digest) bool) (*joiner, error) {
	f, err := openFileIn(dir, skeletonName)
	if err != nil {
		return nil, err
	}
	j := &joiner{
		ctx: ctx, dir: dir, layer: layer, hollow: trusted != nil, trusted: trusted,
		skeleton: f, sum: digest.SHA256.Digester(), content: sha256.New(), buf: make([]byte, bufferBytes),
	}
	j.in = bufio.NewReaderSize(io.TeeReader(&meter{ctx: ctx, r: f, total: new(atomic.Int64)}, j.sum.Hash()), literalBytes)
	return j, nil
}

// openFileIn refuses pipes, which would block.
func openFileIn(dir, name string) (*os.File, error) {
	name = filepath.Join(dir, name)
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%.200q is not a regular file", name)
	}
	return os.Open(name)
}

func trustNone(digest.Digest) bool { return false }
func trustAll(digest.Digest) bool  { return true }

func (j *joiner) close() error { return errors.Join(j.closePack(), j.skeleton.Close()) }

func (j *joiner) closePack() error {
	f := j.packFile
	if j.packFile = nil; f == nil {
		return nil
	}
	return f.Close()
}

// Read implements io.Reader.
func (j *joiner) Read(p []byte) (n int, _ error) {
	if err := j.advance(); err != nil {
		return 0, err
	}
	switch p = p[:min(int64(len(p)), j.left)]; {
	case j.record.kind == recordLiteral:
		_, err := io.ReadFull(j.in, p)
		j.err = unexpectedEnd(err)
	case j.record.kind == recordFile && !j.hollow:
		j.err = j.readContent(p)
	default:
		clear(p)
	}
	if j.err != nil {
		return 0, j.err
	}
	j.left -= int64(len(p))
	return len(p), nil
}

// Seek lets a tar.Reader skip the content of a file. It only moves forward from the current position, and may stop short.
func (j *joiner) Seek(offset int64, whence int) (int64, error) {
	if !j.hollow || whence != io.SeekCurrent || offset < 0 {
		return 0, errors.ErrUnsupported
	}
	if j.advance() == nil && j.record.kind == recordFile { // the next Read returns the error
		j.left -= min(offset, j.left)
	}
	return j.offset - j.left, nil
}

// fileOf returns the digest of the next size bytes of the tar file, or false if they are not one file of a pack.
func (j *joiner) fileOf(size int64) (contentSum, bool, error) {
	if err := j.advance(); err != nil && !errors.Is(err, io.EOF) {
		return contentSum{}, false, err
	}
	return j.record.sum, j.record.kind == recordFile && j.record.size == size && j.left == size, nil
}

// copyContent writes the part of the current file that has not been read from its pack, and verifies the file.
func (j *joiner) copyContent(to io.Writer) error {
	for j.at < j.end {
		p := j.buf[:min(j.end-j.at, bufferBytes)]
		if j.err = j.readContent(p); j.err != nil {
			return j.err
		}
		if _, err := to.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// readContent fills p from the current file, and verifies the file with its last bytes.
func (j *joiner) readContent(p []byte) (err error) {
	if err = context.Cause(j.ctx); err == nil && j.packFile == nil {
		j.packFile, err = openFileIn(j.dir, packName(j.pack))
	}
	if err != nil {
		return err
	}
	if _, err := j.packFile.ReadAt(p, j.at); errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: pack %s is too short", errMismatch, packName(j.pack))
	} else if err != nil {
		return err
	}
	j.content.Write(p)
	if j.at += int64(len(p)); j.at < j.end {
		return nil
	}
	if got := j.content.Sum(nil); contentSum(got) != j.record.sum {
		return fmt.Errorf("a file in pack %s: %w", packName(j.pack),
			mismatch(digest.NewDigestFromBytes(digest.SHA256, j.record.sum[:]), digest.NewDigestFromBytes(digest.SHA256, got)))
	}
	return nil
}

// advance moves on to a record that has bytes left. It returns io.EOF after the last one, if the layer is intact.
func (j *joiner) advance() error {
	for j.err == nil && j.left == 0 {
		j.err = j.next()
	}
	return j.err
}

func (j *joiner) next() error {
	if j.at < j.end && (!j.hollow || !j.trusted(j.layer.Packs[j.packs-1])) {
		if err := j.copyContent(io.Discard); err != nil {
			return err
		}
	}
	j.at = j.end
	switch err := j.record.read(j.in); {
	case errors.Is(err, io.EOF):
		return j.checkEnd()
	case err != nil:
		return err
	case j.record.size > j.layer.Size-j.offset:
		return fmt.Errorf("%w: it describes more than %d bytes", errBadSkeleton, j.layer.Size)
	case j.record.kind == recordPack && j.packs == len(j.layer.Packs), j.record.kind == recordFile && j.packs == 0:
		return fmt.Errorf("%w: it uses a pack that the image does not list", errBadSkeleton)
	case j.record.kind == recordPack:
		err = j.endPack()
		j.packs, j.pack, j.at, j.end = j.packs+1, j.record.pack, 0, 0
		return err
	case j.record.kind == recordFile:
		j.listing.add(&j.record)
		j.content.Reset()
		j.end += j.record.size
	}
	j.offset, j.left = j.offset+j.record.size, j.record.size
	return nil
}

// endPack compares the files of a pack with the digest that may have made it trusted.
func (j *joiner) endPack() error {
	if j.packs == 0 {
		return nil
	}
	if want, got := j.layer.Packs[j.packs-1], j.listing.end(); got != want {
		return fmt.Errorf("pack %s: %w", packName(j.pack), mismatch(want, got))
	}
	return j.closePack()
}

// checkEnd returns io.EOF if the skeleton was the right one.
func (j *joiner) checkEnd() error {
	if got := j.sum.Digest(); got != j.layer.Skeleton {
		return mismatch(j.layer.Skeleton, got)
	}
	if j.offset != j.layer.Size || j.packs != len(j.layer.Packs) {
		return fmt.Errorf("%w: it has fewer bytes or packs than the image states", errBadSkeleton)
	}
	if err := j.endPack(); err != nil {
		return err
	}
	return io.EOF
}

// finish verifies the rest of the layer.
func (j *joiner) finish() error {
	for j.advance() == nil {
		if j.record.kind == recordLiteral {
			_, err := io.CopyN(io.Discard, j.in, j.left)
			j.err = unexpectedEnd(err)
		}
		j.left = 0
	}
	if errors.Is(j.err, io.EOF) {
		return nil
	}
	return j.err
}

// join passes the layer in dir to read, which may be nil, and then verifies the rest of it. trusted is as for openJoiner.
func join(ctx context.Context, dir string, layer *splitLayer, trusted func(pack digest.Digest) bool, read func(*joiner) error) error {
	j, err := openJoiner(ctx, dir, layer, trusted)
	if err != nil {
		return err
	}
	if read != nil {
		err = read(j)
	}
	if err == nil {
		err = j.finish()
	}
	return errors.Join(err, j.close())
}
