package unarchive

import (
	"archive/tar"
	"io/fs"
	"testing"
)

func TestFoldersCanBeEntered(t *testing.T) {
	for stored, want := range map[fs.FileMode]fs.FileMode{
		0o666: 0o777, 0o644: 0o755, 0o640: 0o750, 0o600: 0o700, 0o444: 0o555, 0: 0o755,
		0o755: 0o755, 0o750: 0o750, 0o744: 0o744, 0o711: 0o711, 0o700: 0o700, // as on the author's disk
	} {
		for format, archive := range map[string][]byte{
			"tar": tarOf(t, tar.Header{Typeflag: tar.TypeDir, Name: "a/", Mode: int64(stored)}, file("a/b", 1)),
			"zip": zipOf(t, zipEntryOf("a", fs.ModeDir|stored), zipEntryOf("a/b", 0o640)),
		} {
			if got, err := extracted(t.Context(), t, archive); err != nil || got != "a "+(fs.ModeDir|want).String()+", a/b -rw-r-----X" {
				t.Errorf("%s with mode %o: got %q, want %o: %v", format, stored, got, want, err)
			}
		}
	}
}
