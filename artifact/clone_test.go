package artifact

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCloneHashesUnlessStampsAndChecksumMatch(t *testing.T) {
	data := noiseBytes(t, 1, 1000)
	for _, c := range []struct {
		name, fileSystem string
		change           func(from *Tree) error
		want             error
	}{
		{"untouched", "ext4", func(*Tree) error { return nil }, nil},
		{"unreliable stamps", "tmpfs", func(*Tree) error { return nil }, starling.ErrCorrupt},
		{"disk corruption", "ext4", func(from *Tree) error { from.sums[0][0]++; return nil }, starling.ErrCorrupt},
		{"rewritten with the same checksum and mtime", "ext4", func(from *Tree) error {
			name := filepath.Join(filesOf(from), "file")
			info, err := os.Stat(name)
			if err != nil {
				return err
			}
			return errors.Join(os.WriteFile(name, data, 0o644), os.Chtimes(name, info.ModTime(), info.ModTime()))
		}, starling.ErrCorrupt},
	} {
		t.Run(c.name, func(t *testing.T) {
			src, disk := t.TempDir(), testdisk.New(t, c.fileSystem)
			write(t, src, "file", data, 0o644)
			m, d, _ := pack(t, src)
			from, err := CreateTree(rootIn(t, disk.Dir), d, m)
			must(t, err)
			defer closeTree(t, from)
			must(t, from.WriteChunk(0, data))
			must(t, from.Finish(t.Context()))
			must(t, c.change(from))

			m.Chunks[0].Digest[0]++ // from here on, hashing shows as ErrCorrupt
			to, err := CreateTree(rootIn(t, disk.Dir), d, m)
			must(t, err)
			defer closeTree(t, to)
			if err := to.CloneChunk(0, from, 0, nil); !errors.Is(err, c.want) {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			if got, err := to.ReadChunk(0, nil); bytes.Equal(got, data) != (c.want == nil) {
				t.Errorf("read %d bytes: %v", len(got), err)
			}
		})
	}
}
