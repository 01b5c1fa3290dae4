package unarchive

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func file(name string, size int64) tar.Header { return tar.Header{Name: name, Size: size, Mode: 0o640} }

func special(kind byte, name, target string) tar.Header {
	return tar.Header{Typeflag: kind, Name: name, Linkname: target, Mode: 0o555}
}

// tarOf fills files with x. It stops after the header of a huge one.
func tarOf(t *testing.T, headers ...tar.Header) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		if check(t, w.WriteHeader(&h)); h.Size > 1<<30 {
			return b.Bytes()
		}
		_, err := w.Write(bytes.Repeat([]byte("x"), int(h.Size)))
		check(t, err)
	}
	check(t, w.Close())
	return b.Bytes()
}

// zipEntryOf describes the content "x".
func zipEntryOf(name string, mode fs.FileMode) zip.FileHeader {
	h := zip.FileHeader{Name: name, CRC32: 0x8cdc1683, UncompressedSize64: 1}
	if mode != 0 {
		h.SetMode(mode)
	}
	return h
}

func zipOf(t *testing.T, headers ...zip.FileHeader) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, h := range headers {
		h.CompressedSize64 = 1
		content, err := w.CreateRaw(&h)
		check(t, err)
		_, err = content.Write([]byte("x"))
		check(t, err)
	}
	check(t, w.Close())
	return b.Bytes()
}

func gzipOf(t *testing.T, data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(data)
	check(t, err, w.Close())
	return b.Bytes()
}

func zstdOf(t *testing.T, data []byte) []byte {
	w, err := zstd.NewWriter(nil)
	check(t, err)
	return w.EncodeAll(data, nil)
}

// extracted returns a listing of everything that Extract has written below its directory.
func extracted(ctx context.Context, t *testing.T, archive []byte) (string, error) {
	tmp := t.TempDir()
	name, dir := filepath.Join(tmp, "archive"), filepath.Join(tmp, "out")
	check(t, os.WriteFile(name, archive, 0o600))
	result := Extract(ctx, name, dir)
	var lines []string
	check(t, filepath.Walk(tmp, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == tmp || path == name || path == dir {
			return err
		}
		var content []byte
		if info.Mode().IsRegular() {
			content, err = os.ReadFile(path)
		}
		lines = append(lines, fmt.Sprintf("%s %s%s", strings.TrimPrefix(path, dir+"/"), info.Mode(), bytes.ToUpper(content)))
		return err
	}), Remove(dir))
	return strings.Join(lines, ", "), result
}

func TestExtract(t *testing.T) {
	plain := tarOf(t, special(tar.TypeDir, "./", ""), file("./a/b", 1))
	for want, archives := range map[string][][]byte{
		"a drwxr-xr-x, a/b -rw-r-----X": {
			plain, gzipOf(t, plain), append(gzipOf(t, plain), make([]byte, 100)...), zstdOf(t, plain), zipOf(t, zipEntryOf("a/b", 0o640)),
		},
		"a drwxr-xr-x, a/b -rw-r--r--X": {zipOf(t, zipEntryOf(`a\b`, 0))},
		"a dr-xr-xr-x, a/b Lrwxrwxrwx":  {tarOf(t, special(tar.TypeDir, "a", ""), special(tar.TypeSymlink, "a/b", "c"))},
		"a -rw-r-----XX, b -rw-r-----X": {tarOf(t, file("a", 1), special(tar.TypeLink, "b", "./a"), file("a", 2))},
		"a -rw-r-----X":                 {tarOf(t, special(tar.TypeSymlink, "a", "../outside"), file("a", 1))},
		"a Lrwxrwxrwx":                  {zipOf(t, zipEntryOf("a", fs.ModeSymlink|0o777))},
		"":                              {tarOf(t), zipOf(t)},
	} {
		for i, archive := range archives {
			if got, err := extracted(t.Context(), t, archive); err != nil || got != want {
				t.Errorf("archive %d: got %q, want %q: %v", i, got, want, err)
			}
		}
	}
}

func TestRefusalsComeBeforeAnyWrite(t *testing.T) {
	ok, link := file("ok", 1), special(tar.TypeSymlink, "a", "..")
	half := zip.FileHeader{Name: "a", UncompressedSize64: 33 << 30}
	for want, archives := range map[string][][]byte{
		"leads outside": {
			tarOf(t, ok, file("../x", 1)), tarOf(t, file(filepath.Join(t.TempDir(), "x"), 1)),
			zipOf(t, zipEntryOf("a/../../x", 0)), zipOf(t, zipEntryOf(`..\x`, 0)),
		},
		"is inside":           {tarOf(t, link, file("a/b/x", 1))},
		"both a directory":    {tarOf(t, file("a/x", 1), link), tarOf(t, file(".", 1))},
		"not an earlier file": {tarOf(t, special(tar.TypeLink, "a", "../archive"))},
		"special file":        {tarOf(t, ok, special(tar.TypeChar, "a", "")), tarOf(t, special(tar.TypeFifo, "a", ""))},
		"valid file name":     {tarOf(t, file(strings.Repeat("a", 256), 1))},
		"is larger than": {
			gzipOf(t, tarOf(t, ok, file("a", 64<<30))), zipOf(t, half, half), zipOf(t, zip.FileHeader{Name: "a", UncompressedSize64: 1 << 63}),
		},
		"encrypted":    {zipOf(t, zip.FileHeader{Name: "a", Flags: flagEncrypted})},
		"is not a tar": {nil, []byte("text"), gzipOf(t, bytes.Repeat([]byte("text"), 1000))},
	} {
		for i, archive := range archives {
			written, err := extracted(t.Context(), t, archive)
			if field, ok := errors.AsType[*starling.FieldError](err); !ok || !strings.Contains(field.Problem, want) || field.Hint == "" || written != "" {
				t.Errorf("%s, archive %d: wrote %q: %v", want, i, written, err)
			}
		}
	}
}

func TestLimitsCountImpliedDirectoriesAndHardLinks(t *testing.T) {
	p := newPlan()
	for i := range starling.MaxFiles / 2 {
		check(t, p.add(entry{name: fmt.Sprint(i, "/a")}))
	}
	if p.add(entry{name: "a"}) == nil {
		t.Error("too many files are accepted")
	}
	p = newPlan()
	check(t, p.add(entry{name: "a", size: starling.MaxArtifactBytes}))
	if p.add(entry{name: "b", link: "a", hardLink: true}) == nil {
		t.Error("too many bytes are accepted")
	}
}

func TestDamageIsRefused(t *testing.T) {
	plain := tarOf(t, file("a", 600), file(strings.Repeat("b", 200), 512))
	archives := [][]byte{
		slices.Concat(plain, plain), zipOf(t, zip.FileHeader{Name: "checksum", CRC32: 1, UncompressedSize64: 1}),
		zipOf(t, zip.FileHeader{Name: "longer than declared"}), zipOf(t, zipEntryOf("a", 0))[:40],
	}
	for n := 0; n <= len(plain)-2*blockBytes; n += blockBytes / 2 {
		archives = append(archives, plain[:n])
	}
	for _, packed := range [][]byte{gzipOf(t, plain), zstdOf(t, plain)} {
		last := len(packed) - 1
		archives = append(archives, packed[:last/2], packed[:last], append(packed[:last:last], ^packed[last]))
	}
	for i, archive := range archives {
		if _, err := extracted(t.Context(), t, archive); !starling.IsInvalid(err) {
			t.Errorf("archive %d: %v", i, err)
		}
	}
}

func TestInterruptionIsNotReportedAsDamage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := extracted(ctx, t, tarOf(t, file("a", 1))); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
