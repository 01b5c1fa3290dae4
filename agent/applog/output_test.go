package applog

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Whatever the pieces in which output comes, files end where lines do, and together they hold every byte once.
func TestLogFilesAreCutAtLineEnds(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "output.log")
	l := NewFile(path, 1000, 100, testapp.NewLog())
	out := NewLines(l)
	var all strings.Builder
	for i := range 400 {
		fmt.Fprintf(&all, "line %d %s\n", i, strings.Repeat("x", i%70))
	}
	fmt.Fprintf(&all, "%s\nshort\n", strings.Repeat("long", 700)) // longer than a file
	all.WriteString("without an end")
	for rest := all.String(); rest != ""; {
		n := min(len(rest), 1+len(rest)%257)
		if _, err := out.Write([]byte(rest[:n])); err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
	}
	out.Close()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	files := 0
	for i := 100; i >= 0; i-- {
		name := path
		if i > 0 {
			name = l.Name(i)
		}
		b, err := os.ReadFile(name)
		if err != nil {
			continue
		}
		files++
		got.Write(b)
		if i > 0 && !strings.HasSuffix(string(b), "\n") {
			t.Errorf("%s ends with %q", filepath.Base(name), b[max(0, len(b)-20):])
		}
		if len(b) > 1000 && strings.Count(string(b), "\n") != 1 {
			t.Errorf("%s has %d bytes", filepath.Base(name), len(b))
		}
	}
	if got.String() != all.String() || files < 10 {
		t.Errorf("%d files hold %d bytes, want %d", files, got.Len(), all.Len())
	}
}

// A line without an end does not fill the disk.
func TestEndlessLineIsBounded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "output.log")
	l := NewFile(path, 100_000, 2, testapp.NewLog())
	out := NewLines(l)
	for range 1000 {
		if _, err := out.Write([]byte(strings.Repeat("z", 10_000))); err != nil {
			t.Fatal(err)
		}
	}
	out.Close()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{path, l.Name(1)} {
		if st, err := os.Stat(name); err != nil || st.Size() > 100_000+2*maxLineBytes {
			t.Errorf("%s: %v, %v", name, st, err)
		}
	}
}

// A prompt is seen though its line has no end, and what follows comes once.
func TestPromptIsSeen(t *testing.T) {
	t.Parallel()
	var seen Tail
	out := NewLines(&seen)
	defer out.Close()
	if _, err := out.Write([]byte("ready> ")); err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, 30*time.Second, "the prompt is seen", func() bool { return seen.Excerpt().Text == "ready>" })
	if _, err := out.Write([]byte("yes\n")); err != nil {
		t.Fatal(err)
	}
	if got := seen.Excerpt().Text; got != "ready> yes" {
		t.Errorf("%q", got)
	}
}

func TestLogFileIsBounded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "output.log")
	l := NewFile(path, 1000, 2, testapp.NewLog())
	for i := range 100 {
		fmt.Fprintf(l, "line %03d %s\n", i, strings.Repeat("x", 90))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(l, "after a close")
	now, before := testapp.ReadFileOr(path, ""), testapp.ReadFileOr(path+".1", "")
	if len(now) > 1000 || len(before) > 1000 || !strings.Contains(before+now, "line 099") || !strings.HasSuffix(now, "after a close\n") || len(before) == 0 {
		t.Errorf("%d and %d bytes, the last: %q", len(now), len(before), now)
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 3 { // two logs and the directory of their time indexes
		t.Errorf("%v, %v", entries, err)
	}
	// A disk that refuses must not stop the release.
	bad := NewFile(filepath.Join(t.TempDir(), "no", "such", "directory"), 1000, 2, testapp.NewLog())
	if n, err := bad.Write([]byte("hello")); n != 5 || err != nil {
		t.Errorf("wrote %d, %v", n, err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

func TestTailKeepsTheLastLines(t *testing.T) {
	var tl Tail
	if err := WithOutput(errBroken, &tl); err != errBroken {
		t.Errorf("without output: %v", err)
	}
	for i := range 1000 {
		fmt.Fprintf(&tl, "line %d\x1b\xff\n", i)
	}
	lines := strings.Split(tl.Excerpt().Text, "\n")
	if len(lines) != 1+maxExcerptLines || lines[0] != starling.CutMark || lines[len(lines)-1] != "line 999?" {
		t.Errorf("%q", lines)
	}
	if n, err := tl.Write([]byte(strings.Repeat("y", 10*maxTailBytes))); n != 10*maxTailBytes || err != nil || !strings.HasSuffix(tl.Excerpt().Text, "yyy") {
		t.Errorf("a long line: %d, %v, kept %q", n, err, tl.Excerpt().Text)
	}
	if err := WithOutput(errBroken, &tl); !errors.Is(err, errBroken) {
		t.Error(err)
	}
}

var errBroken = errors.New("broken")

func TestLogFilesAreRotated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "output.log")
	names := func() []string {
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, e := range entries {
			if e.Name() == "output-times" {
				continue
			}
			out = append(out, e.Name())
			if info, err := e.Info(); err != nil || info.Size() > 100 {
				t.Errorf("%s: %v, %v", e.Name(), info, err)
			}
		}
		if indexes, err := os.ReadDir(filepath.Join(dir, "output-times")); err != nil || len(indexes) > len(out) {
			t.Errorf("time indexes %v for logs %v: %v", indexes, out, err)
		}
		return out
	}
	l := NewFile(path, 100, 4, testapp.NewLog())
	line := 0
	write := func(n int) {
		for range n {
			line++
			fmt.Fprintf(l, "line %04d %s\n", line, strings.Repeat("x", 30))
		}
	}
	write(20) // two to a file
	if got := names(); !slices.Equal(got, []string{"output.log", "output.log.1", "output.log.2", "output.log.3"}) {
		t.Errorf("files %v", got)
	}
	for i, want := range []string{"line 0019", "line 0017", "line 0015", "line 0013"} {
		name := path
		if i > 0 {
			name = l.Name(i)
		}
		if got := testapp.ReadFileOr(name, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s begins with %.9q, want %s", name, got, want)
		}
	}
	l.Bound(100, 2)
	if got := names(); !slices.Equal(got, []string{"output.log", "output.log.1"}) {
		t.Errorf("files after a smaller bound: %v", got)
	}
	l.Bound(100, 1)
	write(9)
	if got := names(); !slices.Equal(got, []string{"output.log"}) || !strings.Contains(testapp.ReadFileOr(path, ""), "line 0029") {
		t.Errorf("a single file: %v", got)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

// A read-only disk, like this path, refuses to remove a file that does not exist.
func TestAbsentLogsGiveNoWarningEach(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	NewFile(filepath.Join(os.DevNull, "output.log"), 1, 1, slog.New(slog.NewTextHandler(&log, nil))).Bound(1, 1)
	if strings.Contains(log.String(), "cannot remove an old log") {
		t.Error(log.String())
	}
}
