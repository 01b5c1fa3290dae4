package oci

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/opencontainers/go-digest"
)

// A skeleton is a layer's tar file without the content of its regular files, which is in packs. It is a series of records.
// Each begins with the unsigned varint size<<2 | kind. Sizes are at least 1, except for a pack.
//
//	kind          size                    followed by
//	0  literal    bytes of the tar file   those bytes
//	1  zeros      bytes of the tar file   nothing
//	2  file       bytes of the tar file   their SHA-256; the bytes are the next ones of the current pack
//	3  pack       0                       the ID of the next pack (8, big endian)
const (
	recordLiteral = iota
	recordZeros
	recordFile
	recordPack

	kindBits     = 2
	skeletonName = "skeleton"

	literalBytes = 64 << 10 // a writer encodes this many at a time
)

var errBadSkeleton = errors.New("the layer's skeleton is invalid")

// contentSum is the SHA-256 of a file's content.
type contentSum [sha256.Size]byte

type record struct {
	kind byte
	size int64
	sum  contentSum // of a file
	pack uint64
}

func packName(id uint64) string { return fmt.Sprintf("%016x", id) }

// appendRecord encodes r, without the bytes of a literal.
func appendRecord(b []byte, r *record) []byte {
	b = binary.AppendUvarint(b, uint64(r.size)<<kindBits|uint64(r.kind))
	switch r.kind {
	case recordFile:
		b = append(b, r.sum[:]...)
	case recordPack:
		b = binary.BigEndian.AppendUint64(b, r.pack)
	}
	return b
}

// read decodes the next record, up to the bytes of a literal. It returns io.EOF only between records.
func (r *record) read(in *bufio.Reader) error {
	if _, err := in.Peek(1); err != nil {
		return err
	}
	head, err := binary.ReadUvarint(in)
	r.kind, r.size = byte(head&(1<<kindBits-1)), int64(head>>kindBits)
	switch {
	case err != nil:
	case (r.size == 0) != (r.kind == recordPack):
		return errBadSkeleton
	case r.kind == recordFile:
		_, err = io.ReadFull(in, r.sum[:])
	case r.kind == recordPack:
		err = binary.Read(in, binary.BigEndian, &r.pack)
	}
	return unexpectedEnd(err)
}

func unexpectedEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends within a record", errBadSkeleton)
	}
	return err
}

// listing computes the digest of a pack, which is that of the records of its files.
type listing struct {
	hash hash.Hash
	buf  []byte
}

func (l *listing) add(file *record) {
	if l.hash == nil {
		l.hash = sha256.New()
	}
	l.buf = appendRecord(l.buf[:0], file)
	l.hash.Write(l.buf)
}

// end returns the digest, or "" if the pack has no file. It begins the next pack.
func (l *listing) end() (d digest.Digest) {
	if l.hash != nil {
		d, l.hash = digest.NewDigest(digest.SHA256, l.hash), nil
	}
	return d
}

// skeletonWriter encodes a skeleton. Its output does not depend on how the bytes are divided among calls of Write.
type skeletonWriter struct {
	out     *bufio.Writer // keeps the first error for close
	pending []byte        // of the tar file, at most literalBytes
}

// Write adds bytes of the tar file.
func (w *skeletonWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), literalBytes-len(w.pending))
		if w.pending, rest = append(w.pending, rest[:n]...), rest[n:]; len(w.pending) == literalBytes {
			w.flush()
		}
	}
	return len(p), nil
}

// flush encodes the pending bytes. Four fifths of a usual header are zeros.
func (w *skeletonWriter) flush() {
	for rest := w.pending; len(rest) > 0; {
		literal, _, _ := bytes.Cut(rest, []byte{0, 0, 0, 0})
		if len(literal) > 0 {
			w.put(&record{kind: recordLiteral, size: int64(len(literal))})
			_, _ = w.out.Write(literal)
		}
		zeros := rest[len(literal):]
		if rest = bytes.TrimLeft(zeros, "\x00"); len(rest) < len(zeros) {
			w.put(&record{kind: recordZeros, size: int64(len(zeros) - len(rest))})
		}
	}
	w.pending = w.pending[:0]
}

func (w *skeletonWriter) put(r *record) { _, _ = w.out.Write(appendRecord(w.out.AvailableBuffer(), r)) }

// add adds the record of a file or a pack.
func (w *skeletonWriter) add(r *record) {
	w.flush()
	w.put(r)
}

func (w *skeletonWriter) close() error {
	w.flush()
	return w.out.Flush()
}
