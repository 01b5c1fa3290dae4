package unarchive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	blockBytes         = 512
	maxStreamBytes     = starling.MaxArtifactBytes + 2<<30 // content, headers and padding
	maxZstdWindowBytes = 1 << 30

	typeGNUVolume  = 'V' // tar --label
	typeGNUDumpDir = 'D' // a directory of tar --listed-incremental
)

type decompressor func(io.Reader) (io.ReadCloser, error)

// tarDecompressor returns nil if a file that begins with head cannot be a tar archive.
func tarDecompressor(head []byte) decompressor {
	skippableFrame := len(head) >= 4 && head[0]>>4 == 5 && string(head[1:4]) == "\x2a\x4d\x18" // pzstd begins with one
	switch {
	case isTarHeader(head):
		return func(r io.Reader) (io.ReadCloser, error) { return io.NopCloser(r), nil }
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return func(r io.Reader) (io.ReadCloser, error) { return gzip.NewReader(r) }
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")), skippableFrame:
		return func(r io.Reader) (io.ReadCloser, error) {
			d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindowBytes))
			if err != nil {
				return nil, err
			}
			return d.IOReadCloser(), nil
		}
	}
	return nil
}

func isTarHeader(block []byte) bool {
	_, err := tar.NewReader(bytes.NewReader(block)).Next()
	return len(block) == blockBytes && !errors.Is(err, tar.ErrHeader)
}

type tarFile struct {
	ctx        context.Context
	file       *os.File
	decompress decompressor
}

func (t tarFile) list(visit func(entry) error) error {
	return t.scan(nil, func(e entry, _ io.Reader) error { return visit(e) }, func(*meter) error { return nil })
}

func (t tarFile) read(visit func(entry, io.Reader) error) error {
	guard, err := stableread.Begin(int(t.file.Fd())) // a plain tar has no checksum of its content
	if err != nil {
		return err
	}
	if err := t.scan(guard, visit, checkEnd); err != nil {
		return err
	}
	return guard.Check(t.ctx)
}

// scan visits the entries, and then passes the rest of the stream to atEnd. guard may be nil.
func (t tarFile) scan(guard *stableread.Guard, visit func(entry, io.Reader) error, atEnd func(*meter) error) error {
	file := &meter{ctx: t.ctx, r: io.NewSectionReader(t.file, 0, math.MaxInt64), guard: guard}
	plain, err := t.decompress(bufio.NewReaderSize(file, bufferBytes))
	if err != nil {
		return damaged(err)
	}
	defer plain.Close()
	buffered := bufio.NewReader(plain)
	switch head, err := buffered.Peek(blockBytes); {
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return refuse("compress it with zstd --long=30 or less", "needs more than %d bytes of memory to decompress", maxZstdWindowBytes)
	case err != nil && !errors.Is(err, io.EOF):
		return damaged(err)
	case !isTarHeader(head):
		return unknownFormat()
	}
	stream := &meter{ctx: t.ctx, r: buffered}
	for archive := tar.NewReader(stream); ; {
		stream.mark, stream.dataAfterMark = stream.bytes, false
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			return atEnd(stream)
		case err != nil:
			return damaged(err)
		case h.Typeflag == tar.TypeXGlobalHeader, h.Typeflag == typeGNUVolume:
			continue
		}
		if err := visit(tarEntry(h), archive); err != nil {
			return err
		}
	}
}

// checkEnd requires the zero blocks that end an archive, because package tar accepts one that is truncated between
// entries. Reading to the end also verifies the checksum of the compression.
func checkEnd(stream *meter) error {
	if stream.bytes-stream.mark < blockBytes || stream.dataAfterMark {
		return damaged(io.ErrUnexpectedEOF)
	}
	// ErrHeader follows a valid checksum: bsdtar pads its compressed output.
	if _, err := io.Copy(io.Discard, stream); err != nil && !errors.Is(err, gzip.ErrHeader) {
		return damaged(err)
	}
	if stream.dataAfterMark {
		return refuse("create it again; to join archives, use tar --concatenate", "has data after its end")
	}
	return nil
}

func tarEntry(h *tar.Header) entry {
	e := entry{ // the clones do not keep a whole PAX header in memory
		name: strings.Clone(h.Name), link: strings.Clone(h.Linkname),
		mode: h.FileInfo().Mode() &^ fs.ModeType, modified: h.ModTime.Unix(),
	}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		e.size = h.Size
	case tar.TypeDir, typeGNUDumpDir:
		e.mode |= fs.ModeDir
	case tar.TypeSymlink:
		e.mode |= fs.ModeSymlink
	case tar.TypeLink:
		e.hardLink = true
	default:
		e.mode |= fs.ModeIrregular
	}
	return e
}

// meter bounds a stream, and records what has been read from it.
type meter struct {
	ctx   context.Context
	r     io.Reader
	guard *stableread.Guard

	bytes, mark   int64
	dataAfterMark bool // other than zeros
}

func (m *meter) Read(p []byte) (int, error) {
	if err := m.ctx.Err(); err != nil {
		return 0, err
	}
	if m.bytes > maxStreamBytes {
		return 0, errors.New("too many headers or too much padding")
	}
	n, err := m.r.Read(p)
	m.guard.Add(p[:n])
	m.bytes += int64(n)
	m.dataAfterMark = m.dataAfterMark || !allZero(p[:n])
	return n, err
}
