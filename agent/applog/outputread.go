package applog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxReadBytes  = 64 << 10 // per read
	tailBlock     = 64 << 10 // block size of the backward search for the last lines
	labelEnd      = " | "    // separates a process's name from its output
	maxLabelBytes = 64
	lateAfter     = 2 * time.Second // a reader that has not caught up for this long may have missed files
)

// Reader reads an app's log files in order, even while they are written and rotated. It never blocks the writer, so a
// slow reader misses files.
type Reader struct {
	Path  string
	F     *os.File // the current file; nil if there is none yet
	at    int64
	atEnd time.Time // when the reader last reached the end of the log
	buf   []byte
	Only  string    // limits Tail and Sift to the lines of this process; empty: all
	Since time.Time // Sift drops earlier lines; zero: no limit
	Floor time.Time // like Since, but also drops lines whose time is unknown
	Stamp bool      // Sift puts the time before each line
	Left  int64     // unread bytes of the output that existed at Tail or Resume
	Half  int       // length of the incomplete line that Next last saw

	midLine, wanted bool // whether the last line passed to Sift was incomplete, and whether it was kept
}

func (r *Reader) Close() {
	if r.F != nil {
		_ = r.F.Close() // only read
	}
}

// Place returns the reader's position, for Resume. It consists of a file ID, which survives rotation, and an offset.
func (r *Reader) Place() string {
	if r.F == nil {
		return ""
	}
	return fileID(r.F) + "." + strconv.FormatInt(r.at, 16)
}

// fileID identifies a file, and distinguishes it from a later file that reuses its inode.
func fileID(f *os.File) string {
	var st unix.Statx_t
	if err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return strconv.FormatUint(inodeOf(f), 16)
	}
	h := fnv.New64a()
	fmt.Fprint(h, st.Ino, st.Btime.Sec, st.Btime.Nsec)
	return strconv.FormatUint(h.Sum64(), 16)
}

func inodeOf(f *os.File) uint64 {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0
	}
	return st.Ino
}

// files opens the log's files, the newest first.
func (r *Reader) files() (out []*os.File, err error) {
	for i := range starling.MaxLogFiles + 1 {
		name := r.Path
		if i > 0 {
			name = fmt.Sprintf("%s.%d", r.Path, i)
		}
		f, err := os.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			closeExcept(nil, out)
			return nil, fmt.Errorf("read the output: %w", err)
		}
		if n := len(out); n > 0 && inodeOf(out[n-1]) == inodeOf(f) { // it was just renamed
			closeExcept(nil, []*os.File{f})
			continue
		}
		out = append(out, f)
	}
	return out, nil
}

// closeExcept closes all files but one. They were only read.
func closeExcept(one *os.File, all []*os.File) {
	for _, f := range all {
		if f != one {
			_ = f.Close()
		}
	}
}

// Resume seeks to a position from Place. If that file is gone, it seeks to the oldest file and returns false.
func (r *Reader) Resume(place string) (found bool, err error) {
	mark, offset, _ := strings.Cut(place, ".")
	at, err := strconv.ParseInt(offset, 16, 64)
	if err != nil || at < 0 {
		return false, starling.Invalidf("after", "%.40q is not a valid output position", place)
	}
	all, err := r.files()
	if err != nil || len(all) == 0 {
		return false, err
	}
	defer func() { closeExcept(r.F, all) }()
	r.atEnd = time.Now()
	for _, f := range all {
		st, err := f.Stat()
		if err != nil {
			return false, fmt.Errorf("read the output: %w", err)
		}
		r.F, r.at, r.Left = f, 0, r.Left+st.Size()
		if fileID(f) == mark && st.Size() >= at {
			r.at, r.Left = at, r.Left-at
			return true, nil
		}
	}
	return false, nil
}

// Tail seeks to the start of the last n lines.
func (r *Reader) Tail(n int) error {
	all, err := r.files()
	if err != nil {
		return err
	}
	r.atEnd = time.Now()
	for _, f := range all {
		st, err := f.Stat()
		if err != nil {
			closeExcept(nil, all)
			return fmt.Errorf("read the output: %w", err)
		}
		r.F = f
		var found int
		if r.at, found, err = r.lastLines(f, st.Size(), n); err != nil {
			closeExcept(f, all)
			return err
		}
		r.Left += st.Size() - r.at
		if n -= found; n <= 0 {
			break
		}
	}
	closeExcept(r.F, all)
	return nil
}

// lastLines returns the offset of a file's last n lines, or 0 if it has fewer, and the number of lines found.
func (r *Reader) lastLines(f *os.File, size int64, n int) (at int64, found int, err error) {
	if size == 0 {
		return 0, 0, nil
	}
	buf := make([]byte, tailBlock+maxLabelBytes)
	if n == 0 { // include all of a line that is still being written
		from := max(0, size-tailBlock)
		if _, err := f.ReadAt(buf[:size-from], from); err != nil {
			return 0, 0, fmt.Errorf("read the output: %w", err)
		}
		return from + int64(bytes.LastIndexByte(buf[:size-from], '\n')) + 1, 0, nil
	}
	for end := size - 1; end >= 0; { // a final newline starts no line
		from := max(0, end-tailBlock)
		b := buf[:min(end-from+maxLabelBytes, size-from)]
		if _, err := f.ReadAt(b, from); err != nil {
			return 0, 0, fmt.Errorf("read the output: %w", err)
		}
		for i := bytes.LastIndexByte(b[:end-from], '\n'); i >= 0; i = bytes.LastIndexByte(b[:i], '\n') {
			if !r.wants(b[i+1:]) {
				continue
			}
			if found++; found == n {
				return from + int64(i) + 1, n, nil
			}
		}
		if from == 0 {
			if r.wants(b) {
				found++
			}
			break
		}
		end = from
	}
	return 0, found, nil
}

// wants reports whether a line matches r.Only.
func (r *Reader) wants(line []byte) bool {
	if r.Only == "" {
		return true
	}
	who, _, ok := bytes.Cut(line[:min(len(line), maxLabelBytes)], []byte(labelEnd))
	if !ok {
		return false
	}
	process, _, _ := strings.Cut(string(who), ".")
	return r.Only == process || r.Only == string(who) || r.Only == string(who)+".1" // the first copy's label has no number
}

// Sift applies Only, Since, Floor and Stamp to text, which must start at the reader's position.
func (r *Reader) Sift(text []byte) []byte {
	timed := r.Stamp || !r.Since.IsZero() || !r.Floor.IsZero()
	if r.Only == "" && !timed {
		return text
	}
	times := &timeline{}
	if timed {
		times = openTimeline(r.Path, r.F)
		defer times.close()
	}
	var out []byte
	offset := r.at
	for line := range bytes.Lines(text) {
		if !r.midLine { // a continued line keeps the decision made at its start
			at := times.timeOf(offset)
			r.wanted = r.wants(line) && !cmp.Or(at, times.modified).Before(r.Since) && !at.Before(r.Floor)
			switch {
			case !r.wanted || !r.Stamp:
			case at.IsZero():
				out = append(out, "- "...)
			default:
				out = append(at.UTC().AppendFormat(out, time.RFC3339), ' ')
			}
		}
		if offset += int64(len(line)); r.wanted {
			out = append(out, line...)
		}
		r.midLine = line[len(line)-1] != '\n'
	}
	return out
}

// Next returns the next output, in whole lines if possible. It does not consume it: see Skip. Empty text means that
// there is no more output for now. lost reports that output before text may be missing.
func (r *Reader) Next() (text []byte, lost bool, err error) {
	if r.buf == nil {
		r.buf = make([]byte, maxReadBytes)
	}
	for {
		if r.F != nil {
			n, err := r.F.ReadAt(r.buf, r.at)
			if err != nil && !errors.Is(err, io.EOF) {
				return nil, lost, fmt.Errorf("read the output: %w", err)
			}
			b := r.buf[:n]
			if whole := bytes.LastIndexByte(b, '\n') + 1; whole > 0 {
				r.Half = 0
				return b[:whole], lost, nil
			}
			if n == len(r.buf) || n > 0 && n == r.Half { // very long, or a prompt
				return b[:wholeRunes(b)], lost, nil
			}
			if r.Half = n; n > 0 {
				return nil, lost, nil
			}
		}
		moved, missed, err := r.advance()
		if err != nil || !moved {
			r.atEnd = time.Now()
			return nil, lost, err
		}
		lost = lost || missed
	}
}

// wholeRunes returns the length of b without a trailing incomplete UTF-8 sequence.
func wholeRunes(b []byte) int {
	for i := len(b) - 1; i > 0 && i >= len(b)-utf8.UTFMax; i-- {
		if utf8.RuneStart(b[i]) {
			if !utf8.FullRune(b[i:]) {
				return i
			}
			break
		}
	}
	return len(b)
}

func (r *Reader) Skip(n int) { r.at, r.Left, r.Half = r.at+int64(n), r.Left-int64(n), 0 }

// advance goes to the next file, if the present one has ended.
func (r *Reader) advance() (moved, lost bool, err error) {
	if r.F != nil {
		ours, err := r.F.Stat()
		if err != nil {
			return false, false, err
		}
		if now, err := os.Stat(r.Path); err != nil || os.SameFile(now, ours) {
			return false, false, nil // no newer file exists yet
		}
		if ours, err = r.F.Stat(); err != nil || ours.Size() > r.at { // written just before it was renamed
			return err == nil, false, err
		}
	}
	all, err := r.files()
	if err != nil || len(all) == 0 {
		return false, false, err
	}
	next := len(all) - 1 // the oldest, if ours is gone
	if r.F != nil {
		ours := slices.IndexFunc(all, func(f *os.File) bool { return inodeOf(f) == inodeOf(r.F) })
		if ours == 0 {
			closeExcept(nil, all)
			return false, false, nil
		}
		if lost = ours < 0 && time.Since(r.atEnd) > lateAfter; ours > 0 {
			next = ours - 1
		}
	}
	closeExcept(all[next], all)
	r.Close()
	r.F, r.at, r.Half, r.midLine = all[next], 0, 0, r.midLine && !lost
	return true, lost, nil
}
