package applog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of what is kept of a release's output.
const (
	maxTailBytes = 1536 // for the reason of a failure
	maxTailLines = 12
	// maxLineBytes is written of a line before its end has come; files are cut at line ends, or after this.
	maxLineBytes = 64 << 10
	// lineWait is how long the beginning of a line waits for its end: a prompt has none.
	lineWait = 200 * time.Millisecond
)

// lines passes on whole lines, so that those of a release, its hooks and its checks do not
// run into each other in one file.
type lines struct {
	to io.Writer

	mu    sync.Mutex
	begun []byte // of a line, not passed on yet
	late  *time.Timer
}

func NewLines(to io.Writer) *lines {
	l := &lines{to: to}
	l.late = time.AfterFunc(lineWait, l.flush)
	return l
}

// Write implements io.Writer.
func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begun = append(l.begun, b...)
	whole := bytes.LastIndexByte(l.begun, '\n') + 1
	if len(l.begun)-whole >= maxLineBytes {
		whole = len(l.begun)
	}
	if whole > 0 {
		if _, err := l.to.Write(l.begun[:whole]); err != nil {
			return 0, err
		}
		l.begun = append(l.begun[:0], l.begun[whole:]...)
	}
	if len(l.begun) > 0 {
		l.late.Reset(lineWait)
	}
	return len(b), nil
}

// flush passes on the beginning of a line.
func (l *lines) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.begun) > 0 {
		l.to.Write(l.begun) // as copyOutput's: writes of a command's output do not fail
		l.begun = l.begun[:0]
	}
}

// Close passes on what is left, for good.
func (l *lines) Close() {
	l.late.Stop()
	l.flush()
}

// Labelled returns a writer of lines that puts a name before each; without one it is to itself.
func Labelled(name string, to io.Writer) io.Writer {
	if name == "" {
		return to
	}
	return &labeller{label: []byte(name + labelEnd), to: to}
}

type labeller struct {
	label   []byte
	to      io.Writer
	midLine bool
}

// Write implements io.Writer.
func (l *labeller) Write(b []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(b) {
		if !l.midLine {
			out = append(out, l.label...)
		}
		out = append(out, line...)
		l.midLine = line[len(line)-1] != '\n'
	}
	_, err := l.to.Write(out)
	return len(b), err
}

// File appends to a file, as others may do at the same time, of at most maxBytes, or as much more as the end of a line takes that it
// has begun, and keeps earlier ones beside it, the newest as .1, files in all. Its writes never fail: output must not stop a release because a disk is
// full, so the first error of a row is logged and the bytes are dropped.
type File struct {
	Path string
	log  *slog.Logger

	mu       sync.Mutex
	maxBytes int64
	files    int
	f        *os.File
	size     int64
	midLine  bool  // the file ends within a line
	noted    int64 // the second that noteTime recorded last for f
	failing  bool
}

func NewFile(path string, maxBytes int64, files int, log *slog.Logger) *File {
	return &File{Path: path, maxBytes: maxBytes, files: files, log: log}
}

// Bound changes the bounds and removes the files that are too many now.
func (l *File) Bound(maxBytes int64, files int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxBytes, l.files = maxBytes, files
	for i := max(1, files); i <= starling.MaxLogFiles; i++ {
		_, absent := os.Lstat(l.Name(i)) // a read-only disk also refuses to remove what does not exist
		if err := os.Remove(l.Name(i)); err != nil && absent == nil {
			l.log.Warn("cannot remove an old log", "file", l.Name(i), "error", err)
		}
	}
	if err := pruneTimes(l.Path); err != nil {
		l.log.Warn("cannot remove the timestamps of old output", "error", err)
	}
}

// Name returns the name of the i-th file before the one being written.
func (l *File) Name(i int) string { return fmt.Sprintf("%s.%d", l.Path, i) }

// Write implements io.Writer.
func (l *File) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.write(b)
	if err != nil && !l.failing {
		l.log.Warn("release output was lost", "file", l.Path, "error", err)
	}
	l.failing = err != nil
	return len(b), nil
}

func (l *File) write(b []byte) error {
	for len(b) > 0 {
		if err := l.follow(); err != nil {
			return err
		}
		n := l.fits(b)
		if n == 0 {
			if err := l.rotate(); err != nil {
				return err
			}
			continue
		}
		if err := l.noteTime(time.Now()); err != nil {
			l.log.Debug("cannot record the time of output", "file", l.Path, "error", err) // the output itself matters more
		}
		done, err := l.f.Write(b[:n])
		l.size += int64(done)
		if done > 0 {
			l.midLine = b[done-1] != '\n'
		}
		if err != nil {
			return fmt.Errorf("write log: %w", err)
		}
		b = b[n:]
	}
	return nil
}

// fits returns how many bytes of b go to the present file: lines that have room, the end of one that it
// has begun, or the first of all; 0: the next file is due.
func (l *File) fits(b []byte) int {
	room := max(0, l.maxBytes-l.size)
	if int64(len(b)) <= room {
		return len(b)
	}
	if n := bytes.LastIndexByte(b[:room], '\n') + 1; n > 0 {
		return n
	}
	if l.size > 0 && (!l.midLine || l.size >= l.maxBytes+maxLineBytes) {
		return 0
	}
	if n := bytes.IndexByte(b, '\n') + 1; n > 0 {
		return min(n, maxLineBytes)
	}
	return min(len(b), maxLineBytes)
}

// follow makes sure that the open file is the present one: the agent writes what hooks say, a keeper what the release does.
func (l *File) follow() error {
	if l.f == nil {
		return l.open()
	}
	ours, err := l.f.Stat()
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	if now, err := os.Stat(l.Path); err == nil && os.SameFile(now, ours) {
		if ours.Size() != l.size {
			l.size, l.midLine = ours.Size(), false
		}
		return nil
	}
	err = l.f.Close()
	l.f = nil
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	return l.open()
}

func (l *File) open() error {
	f, err := os.OpenFile(l.Path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	st, err := f.Stat()
	if err != nil {
		return fmt.Errorf("open log: %w", errors.Join(err, f.Close()))
	}
	l.f, l.size, l.midLine, l.noted = f, st.Size(), false, 0
	return nil
}

// rotate makes room for a new file. Of several who want that one does it: who holds the lock of the present file.
func (l *File) rotate() error {
	f := l.f
	l.f = nil
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX)
	if err == nil {
		err = l.shift(f)
		if err := pruneTimes(l.Path); err != nil {
			l.log.Warn("cannot remove the timestamps of old output", "error", err)
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("rotate log: %w", err)
	}
	return nil
}

func (l *File) shift(f *os.File) error {
	ours, err := f.Stat()
	if err != nil {
		return err
	}
	if now, err := os.Stat(l.Path); err != nil || !os.SameFile(now, ours) {
		return nil // somebody has done it
	}
	if l.files < 2 {
		return os.Remove(l.Path)
	}
	for i := l.files - 2; i >= 1; i-- { // the oldest is replaced
		if err := os.Rename(l.Name(i), l.Name(i+1)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return os.Rename(l.Path, l.Name(1))
}

// Close closes the file; a later write opens it again.
func (l *File) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.f == nil {
		return nil
	}
	err := l.f.Close()
	l.f = nil
	return err
}

// Tail is an io.Writer that keeps the last lines, and those that most likely explain a failure.
type Tail struct {
	mu   sync.Mutex
	errs errorLines
	from func() Excerpt // set if another process has the output
}

// SetSource makes Excerpt return what source does; nil: what was written here.
func (t *Tail) SetSource(source func() Excerpt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.from = source
}

// Write implements io.Writer.
func (t *Tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errs.write(b, time.Now())
	return len(b), nil
}

// Clear forgets what an earlier run has printed.
func (t *Tail) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errs = errorLines{}
}

// Excerpt returns the lines that most likely explain a failure.
func (t *Tail) Excerpt() Excerpt {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.from != nil {
		return t.from()
	}
	now := time.Now()
	return t.errs.finished(now).excerpt(now)
}

func printable(b []byte) string {
	s := strings.ToValidUTF8(logtext.WithoutColours(string(b)), "?")
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, s)
}
