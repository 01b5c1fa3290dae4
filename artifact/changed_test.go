package artifact

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestVerifyRefusesOnlyChangedContent(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "db", noiseBytes(t, 1, 16<<20), 0o644) // more chunks than Pack reads ahead
	name := filepath.Join(dir, "db")
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	mapped, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(mapped) }()
	mapped[0]++ // further writes to this page leave the timestamps alone
	rewrite := func() error { _, err := f.WriteAt([]byte{mapped[0] + 1}, 0); return err }
	for _, c := range []struct {
		name            string
		change          func() error
		verify, refused bool
	}{
		{"mmap", func() error { mapped[0]++; return nil }, true, true},
		{"write", rewrite, true, true},
		{"write during a build", rewrite, false, false},
		{"metadata", func() error {
			return errors.Join(f.Chmod(0o600), os.Chtimes(name, time.Now(), time.Now()), os.Link(name, filepath.Join(t.TempDir(), "link")))
		}, true, false},
		{"atomic replacement", func() error {
			return errors.Join(os.WriteFile(name+".new", nil, 0o644), os.Rename(name+".new", name))
		}, true, false},
	} {
		change := sync.OnceValue(c.change)
		_, err := (&Packing{Verify: c.verify}).Pack(t.Context(), openRoot(t, dir), func(Piece) error { return change() })
		if (err != nil) != c.refused || errors.Is(err, stableread.ErrChanged) != c.refused || starling.IsInvalid(err) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
