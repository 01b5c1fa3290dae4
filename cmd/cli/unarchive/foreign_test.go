package unarchive

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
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

func TestZipNamesAreDecoded(t *testing.T) {
	long := strings.Repeat("\xb0", 100) // 300 bytes when decoded
	for name, tt := range map[string]struct {
		stored string
		flags  uint16
		want   string
	}{
		"CP437":                  {stored: "caf\x82 \x9a\xe1", want: "café Üß"},
		"UTF-8 without the flag": {stored: "café", want: "café"},
		"UTF-8":                  {stored: "café", flags: 1 << 11, want: "café"},
		"invalid UTF-8":          {stored: "caf\x82", flags: 1 << 11, want: "caf\x82"},
		"too long when decoded":  {stored: long, want: long},
	} {
		h := zipEntryOf(tt.stored, 0)
		h.Flags = tt.flags
		if got, err := extracted(t.Context(), t, zipOf(t, h)); err != nil || got != tt.want+" -rw-r--r--X" {
			t.Errorf("%s: got %q, want %q: %v", name, got, tt.want, err)
		}
	}
}

func TestASymlinkFindsItsDecodedTarget(t *testing.T) {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	_, err := w.Create("\x82t\x82\\caf\x82")
	h := zipEntryOf("link", fs.ModeSymlink|0o777)
	target, linkErr := w.CreateHeader(&h)
	check(t, err, linkErr)
	_, err = target.Write([]byte("\x82t\x82/caf\x82"))
	dir := filepath.Join(t.TempDir(), "out")
	check(t, err, w.Close(), Extract(t.Context(), archiveFile(t, b.Bytes()).Name(), dir))
	_, err = os.Stat(filepath.Join(dir, "link"))
	_, fileErr := os.Stat(filepath.Join(dir, "été", "café"))
	check(t, err, fileErr)
}
