package layout

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A differential snapshot is sealed like a full one. Its content is a line with the key of its base, then edits. Each edit
// is a line of three numbers: the bytes of the base to skip, those to copy, and the new bytes that follow the line.

// Base describes a full snapshot well enough to write differential ones. It takes about 50 bytes for each line.
type Base struct {
	Snapshot Snapshot
	offsets  map[starling.Digest]int64 // of each line
}

// NewBase indexes the content of a full snapshot.
func NewBase(s Snapshot, write func(io.Writer) error) (*Base, error) {
	base, offset := &Base{s, map[starling.Digest]int64{}}, int64(0)
	err := eachLine(write, func(line []byte) error {
		base.offsets[starling.DigestOf(line)] = offset
		offset += int64(len(line))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return base, nil
}

// Differences returns the content to Put for a differential snapshot of what write produces.
func (b *Base) Differences(write func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		if _, err := fmt.Fprintln(w, b.Snapshot.Key()); err != nil {
			return err
		}
		var position, skip, keep int64
		flush := func(added []byte) error {
			_, err := fmt.Fprintf(w, "%d %d %d\n%s", skip, keep, len(added), added)
			skip, keep = 0, 0
			return err
		}
		err := eachLine(write, func(line []byte) (err error) {
			offset, found := b.offsets[starling.DigestOf(line)]
			if !found || offset < position {
				return flush(line)
			}
			if offset > position && keep > 0 {
				err = flush(nil)
			}
			skip += offset - position
			keep += int64(len(line))
			position = offset + int64(len(line))
			return err
		})
		return errors.Join(err, flush(nil))
	}
}

// applyDifferences reads the base of a differential snapshot, and returns the whole snapshot file.
func (s Snapshot) applyDifferences(ctx context.Context, b objectstore.Bucket, secrets [][]byte, content io.Reader) (io.Reader, error) {
	edits, key := bufio.NewReader(content), ""
	_, err := fmt.Fscanln(edits, &key)
	full, ok := s.Dir.ParseSnapshot(key)
	if err != nil || !ok || full.Base != 0 {
		return nil, fmt.Errorf("%w: %s does not name a full snapshot", starling.ErrCorrupt, s.Key())
	}
	base, err := full.Get(ctx, b, secrets)
	if err != nil {
		return nil, fmt.Errorf("the base of %s: %w", s.Key(), err)
	}
	var whole bytes.Buffer
	for {
		var skip, keep, add int64
		n, err := fmt.Fscanln(edits, &skip, &keep, &add)
		if n == 0 && errors.Is(err, io.EOF) {
			return &whole, nil
		}
		_, skipErr := io.CopyN(io.Discard, base, skip)
		_, keepErr := io.CopyN(&whole, base, keep)
		_, addErr := io.CopyN(&whole, edits, add)
		if err := errors.Join(err, skipErr, keepErr, addErr); err != nil {
			return nil, fmt.Errorf("%w: %s does not match its base: %w", starling.ErrCorrupt, s.Key(), err)
		}
	}
}

// eachLine calls f with each line that write produces, including its newline.
func eachLine(write func(io.Writer) error, f func(line []byte) error) error {
	w := &lineWriter{f: f}
	if err := write(w); err != nil || len(w.line) == 0 {
		return err
	}
	return f(w.line)
}

type lineWriter struct {
	f    func([]byte) error
	line []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		if w.line = append(w.line, part...); part[len(part)-1] == '\n' {
			if err := w.f(w.line); err != nil {
				return 0, err
			}
			w.line = w.line[:0]
		}
	}
	return len(p), nil
}
