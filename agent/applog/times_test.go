package applog

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func readWith(t *testing.T, r *Reader) (all string) {
	t.Helper()
	defer r.Close()
	if err := r.Tail(100); err != nil {
		t.Fatal(err)
	}
	for r.Left > 0 {
		text, _, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		all += string(r.Sift(text))
		r.Skip(len(text))
	}
	return all
}

func TestTimesSurviveRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "output.log")
		err := os.WriteFile(path, []byte("old\n"), 0o600)
		f := NewFile(path, 10, 2, slog.New(slog.DiscardHandler))
		write := func(texts ...string) {
			for _, text := range texts {
				_, writeErr := f.Write([]byte(text))
				err = errors.Join(err, writeErr)
				time.Sleep(time.Minute)
			}
		}
		write("a\nb\n", "c\n", "d\n")
		want := "- old\n2000-01-01T00:00:00Z a\n2000-01-01T00:00:00Z b\n2000-01-01T00:01:00Z c\n2000-01-01T00:02:00Z d\n"
		if got := readWith(t, &Reader{Path: path, Stamp: true}); got != want {
			t.Errorf("got %q", got)
		}
		write("eeeeeee\n", "ffffffff\n")
		if got := readWith(t, &Reader{Path: path, Since: time.Now().Add(-2 * time.Minute)}); got != "eeeeeee\nffffffff\n" {
			t.Errorf("got %q", got)
		}
		indexes, listErr := os.ReadDir(timesDir(path))
		if err := errors.Join(err, listErr, f.Close()); err != nil || len(indexes) != 2 {
			t.Errorf("%d indexes for 2 files: %v", len(indexes), err)
		}
	})
}
