package applog

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// readAll reads what there is now.
func readAll(t *testing.T, r *Reader) (text string, lost bool) {
	t.Helper()
	for {
		b, missed, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if lost = lost || missed; len(b) == 0 {
			return text, lost
		}
		text += string(b)
		r.Skip(len(b))
	}
}

// numbered are the lines from one number to another.
func numbered(from, to int) string {
	var b strings.Builder
	for i := from; i <= to; i++ {
		fmt.Fprintf(&b, "line %04d\n", i)
	}
	return b.String()
}

func TestOutputReaderFollowsRotation(t *testing.T) {
	const each = 10 // lines in a file
	path := filepath.Join(t.TempDir(), "output.log")
	r := &Reader{Path: path}
	defer r.Close()
	if text, _ := readAll(t, r); text != "" {
		t.Fatalf("of nothing: %q", text)
	}
	log := NewFile(path, each*10, 4, slog.New(slog.DiscardHandler))
	defer log.Close()
	write := func(text string) {
		if _, err := log.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	write(numbered(1, 25))
	if text, lost := readAll(t, r); text != numbered(1, 25) || lost {
		t.Errorf("across files: %q, lost %t", text, lost)
	}
	at := r.Place()
	write(numbered(26, 28))
	write("a prompt")
	if text, _, _ := r.Next(); string(text) != numbered(26, 28) {
		t.Errorf("%q", text)
	}
	r.Skip(30)
	if text, _, _ := r.Next(); text != nil {
		t.Errorf("half a line comes at once: %q", text)
	}
	if text, _, _ := r.Next(); string(text) != "a prompt" {
		t.Errorf("a prompt does not come: %q", text)
	}
	write(" answered\n" + numbered(29, 50))

	again := &Reader{Path: path}
	defer again.Close()
	if found, err := again.Resume(at); !found || err != nil {
		t.Fatalf("the place is not found: %v", err)
	}
	if text, lost := readAll(t, again); text != numbered(26, 28)+"a prompt answered\n"+numbered(29, 50) || lost {
		t.Errorf("from a place on: %q, lost %t", text, lost)
	}
	r.atEnd = time.Now().Add(-time.Hour)
	write(numbered(51, 100))
	if text, lost := readAll(t, r); !strings.HasSuffix(text, numbered(71, 100)) || strings.Contains(text, "line 0060") || !lost {
		t.Errorf("files were missed: %q, lost %t", text, lost)
	}
	gone := &Reader{Path: path}
	defer gone.Close()
	if found, err := gone.Resume(at); found || err != nil {
		t.Errorf("a place in a file that is gone: %t, %v", found, err)
	}
	if text, _ := readAll(t, gone); text != numbered(69, 100) {
		t.Errorf("what is left comes next: %q", text)
	}
}

func TestOutputReaderTail(t *testing.T) {
	path := filepath.Join(t.TempDir(), "output.log")
	log := NewFile(path, 100, 4, slog.New(slog.DiscardHandler))
	if _, err := log.Write([]byte(numbered(1, 25))); err != nil {
		t.Fatal(err)
	}
	log.Close()
	for n, want := range map[int]string{0: "", 1: numbered(25, 25), 5: numbered(21, 25), 6: numbered(20, 25), 15: numbered(11, 25), 24: numbered(2, 25), 1000: numbered(1, 25)} {
		r := &Reader{Path: path}
		if err := r.Tail(n); err != nil {
			t.Fatal(err)
		}
		if text, _ := readAll(t, r); text != want {
			t.Errorf("last %d lines: %q", n, text)
		}
		r.Close()
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
}

func TestVeilHidesWhatIsCut(t *testing.T) {
	dir := t.TempDir()
	for name, value := range map[string]string{"a": "correct-horse", "b": "-----KEY\nlines\n-----END\n", "c": "abc"} {
		if err := os.MkdirAll(filepath.Join(dir, "one", "all"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "one", "all", name), []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	v := &Masker{Dir: dir}
	v.Look()
	for text, want := range map[string]int{"": 0, "plain\n": 6, "it is correct-": 6, "c": 0, "key: -----KEY\n": 14, "correct-horse": 13, "correct-horsecorrect": 13, "ccc": 2} {
		if got := v.Whole([]byte(text)); got != want {
			t.Errorf("%q is whole up to %d, want %d", text, got, want)
		}
	}
	if got := string(v.Hide([]byte("correct-horse abc -----KEY\nlines\n-----END\n"))); got != "*** abc ***\n***\n***\n" {
		t.Errorf("%q", got)
	}
}

func TestOutputOfOneProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "output.log")
	log := NewFile(path, 300, 4, slog.New(slog.DiscardHandler))
	for i := range 60 {
		if _, err := fmt.Fprintf(log, "%s | line %02d\n", []string{"web", "web.2", "worker"}[i%3], i); err != nil {
			t.Fatal(err)
		}
	}
	log.Close()
	for only, want := range map[string]string{
		"web": "web.2 | line 52\nweb | line 54\nweb.2 | line 55\nweb | line 57\nweb.2 | line 58\n", "web.2": "web.2 | line 46\nweb.2 | line 49\nweb.2 | line 52\nweb.2 | line 55\nweb.2 | line 58\n",
		"web.1": "web | line 45\nweb | line 48\nweb | line 51\nweb | line 54\nweb | line 57\n", "wor": "",
	} {
		r := &Reader{Path: path, Only: only}
		if err := r.Tail(5); err != nil {
			t.Fatal(err)
		}
		all, _ := readAll(t, r)
		if text := string(r.Sift([]byte(all))); text != want {
			t.Errorf("%s: %q", only, text)
		}
		r.Close()
	}
	r := &Reader{Only: "web"}
	var text string
	for _, piece := range []string{"web | a prompt", ": its answer\nworker | a long", " line\nweb | the end\n"} {
		text += string(r.Sift([]byte(piece)))
	}
	if text != "web | a prompt: its answer\nweb | the end\n" {
		t.Errorf("in pieces: %q", text)
	}
}
