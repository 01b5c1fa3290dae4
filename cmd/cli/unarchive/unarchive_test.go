package unarchive

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/starlingdeploy/starling/internal/host/stableread"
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

func problemOf(err error) string {
	if field, ok := errors.AsType[*starling.FieldError](err); ok {
		return field.Problem
	}
	return fmt.Sprint(err)
}

func TestVariantsOfTheFormats(t *testing.T) {
	plain := tarOf(t, file("a", 1))
	zipFrom := func(creator uint16, name string, attrs uint32) []byte {
		var b bytes.Buffer
		w := zip.NewWriter(&b)
		_, err := w.CreateHeader(&zip.FileHeader{Name: name, CreatorVersion: creator << 8, ExternalAttrs: attrs, Method: zip.Deflate})
		check(t, err, w.Close())
		return b.Bytes()
	}
	global := tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "git archive"}}
	for name, tt := range map[string]struct {
		archive []byte
		want    string
	}{
		"pzstd":                   {append([]byte("\x50\x2a\x4d\x18\x00\x00\x00\x00"), zstdOf(t, plain)...), "a -rw-r-----X"},
		"git archive":             {tarOf(t, global, file("a", 1)), "a -rw-r-----X"},
		"tar --label":             {tarOf(t, special('V', "label", ""), file("a", 1)), "a -rw-r-----X"},
		"incremental tar":         {tarOf(t, special('D', "a", "")), "a dr-xr-xr-x"},
		"contiguous file":         {tarOf(t, tar.Header{Typeflag: tar.TypeCont, Name: "a", Size: 1, Mode: 0o700}), "a -rwx------X"},
		"one final block":         {tarOf(t, file("a", 0))[:1024], "a -rw-r-----"},
		"replaced file":           {tarOf(t, file("a", 2), file("a", 1)), "a -rw-r-----X"},
		"directory after a child": {tarOf(t, file("a/b", 1), special(tar.TypeDir, "a", "")), "a dr-xr-xr-x, a/b -rw-r-----X"},
		"Unix zip":                {zipFrom(3, `a\b`, 0o100700<<16), `a\b -rwx------`},
		"macOS zip":               {zipFrom(19, `a\b`, 0o100700<<16), `a\b -rwx------`},
		"Unix zip without modes":  {zipFrom(3, "a", 0), "a -rw-r--r--"},
		"DOS zip":                 {zipFrom(0, "a", 0o100700<<16), "a -rw-r--r--"},
		"DOS directory attribute": {zipFrom(0, "a", 0x10), "a drwxr-xr-x"},
		"PowerShell directory":    {zipFrom(0, `a\`, 0), "a drwxr-xr-x"},
	} {
		if got, err := extracted(t.Context(), t, tt.archive); err != nil || got != tt.want {
			t.Errorf("%s: got %q, want %q: %v", name, got, tt.want, err)
		}
	}
}

func TestRefusalsNameTheirCause(t *testing.T) {
	const (
		unknown   = "is not a tar, tar.gz, tar.zst or zip file"
		truncated = "is damaged or truncated: unexpected EOF"
		window    = "needs more than 1073741824 bytes of memory to decompress"
	)
	directory := tarOf(t, special(tar.TypeDir, "a", ""))
	for name, tt := range map[string]struct{ archive, want string }{
		"no skippable frame":    {"\x60\x2a\x4d\x18", unknown},
		"short gzip of a text":  {string(gzipOf(t, []byte("text"))), unknown},
		"skippable frame's tag": {"\x5f\x2a\x4d\x18", truncated},
		"gzip's tag":            {"\x1f\x8b", truncated},
		"gzip's header":         {string(gzipOf(t, directory)[:12]), truncated},
		"end after a long name": {string(tarOf(t, file("a", 0), file(strings.Repeat("b", 200), 0))[:3*512]), truncated},
		"zstd window":           {"\x28\xb5\x2f\xfd\x00\xa1\x01\x00\x00", window},
		"zstd single segment":   {"\x28\xb5\x2f\xfd\xa0\x01\x00\x00\x40\x01\x00\x00", window},
		"joined archives":       {string(directory) + string(directory), "has data after its end"},
		"zip's tag":             {"PK\x03\x04", "is damaged or truncated: zip: not a valid zip file"},
		"bzip2 in a zip":        {string(zipOf(t, zip.FileHeader{Name: "a", Method: 12})), `"a" is encrypted, or compressed with a method other than deflate`},
		"link to a directory": {
			string(tarOf(t, special(tar.TypeDir, "a", ""), special(tar.TypeLink, "b", "a"))),
			`hard link "b" points to "a", which is not an earlier file of the archive`,
		},
	} {
		if _, err := extracted(t.Context(), t, []byte(tt.archive)); problemOf(err) != tt.want {
			t.Errorf("%s: got %v, want %s", name, err, tt.want)
		}
	}
}

func TestLimitsOfNamesAndTargets(t *testing.T) {
	link := func(target string) entry { return entry{name: "a", mode: fs.ModeSymlink, link: target} }
	longest := strings.Repeat(strings.Repeat("a", 127)+"/", 32)[:4095] + "a"
	for want, entries := range map[string][]entry{
		"<nil>":                    {{name: strings.Repeat("a", 255)}, {name: longest}, {name: "..a"}, link(longest[:4095])},
		"is not a valid file name": {{name: strings.Repeat("a", 256)}, {name: longest + "a"}, {name: "a\x00"}},
		"has no usable target":     {link(""), link(longest), link("a\x00")},
	} {
		for i, e := range entries {
			if got := problemOf(newPlan().add(e)); !strings.HasSuffix(got, want) {
				t.Errorf("entry %d: got %s, want %s", i, got, want)
			}
		}
	}
}

func TestLimitsOfAWholeArchive(t *testing.T) {
	next := entry{name: "ab/c", link: "def", mode: fs.ModeSymlink} // 9 bytes with its parent
	for _, tt := range []struct {
		entries, pathBytes int
		want               string
	}{
		{399_999, 64<<20 - 9, "<nil>"},
		{400_000, 0, "has more than 200000 files and directories"},
		{0, 64<<20 - 8, "has more than 67108864 bytes of file names"},
	} {
		p := newPlan()
		p.entries, p.pathBytes = make([]*entry, tt.entries), tt.pathBytes
		if got := problemOf(p.add(next)); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
	m := meter{ctx: t.Context(), r: strings.NewReader("ab"), bytes: 66 << 30}
	if got, err := io.ReadAll(iotest.OneByteReader(&m)); string(got) != "a" || fmt.Sprint(err) != "too many headers or too much padding" {
		t.Errorf("after 66 GiB: read %q: %v", got, err)
	}
}

func TestFilesKeepTheirTimesAndHardLinks(t *testing.T) {
	at := time.Unix(1_700_000_000, 0)
	var zipped bytes.Buffer
	w := zip.NewWriter(&zipped)
	_, err := w.CreateHeader(&zip.FileHeader{Name: "a", Modified: at})
	check(t, err, w.Close())
	for other, archive := range map[string][]byte{
		"a": zipped.Bytes(), "b": tarOf(t, tar.Header{Name: "a", Mode: 0o600, ModTime: at}, special(tar.TypeLink, "b", "a")),
	} {
		dir := filepath.Join(t.TempDir(), "out")
		check(t, Extract(t.Context(), archiveFile(t, archive).Name(), dir))
		a, err := os.Stat(filepath.Join(dir, "a"))
		b, otherErr := os.Stat(filepath.Join(dir, other))
		if check(t, err, otherErr); !a.ModTime().Equal(at) || !os.SameFile(a, b) {
			t.Errorf("modified at %v; the same file as %s: %v", a.ModTime(), other, os.SameFile(a, b))
		}
	}
}

func archiveFile(t *testing.T, content []byte) *os.File {
	f, err := os.Create(filepath.Join(t.TempDir(), "archive"))
	check(t, err)
	t.Cleanup(func() { check(t, f.Close()) })
	_, err = f.Write(content)
	check(t, err)
	return f
}

func TestPiecesOfZerosAreNotWritten(t *testing.T) {
	f := archiveFile(t, []byte("--------"))
	check(t, writer{ctx: t.Context(), buf: make([]byte, 2)}.copy(f, strings.NewReader("ab\x00\x00\x00cd\x00")))
	if got, err := os.ReadFile(f.Name()); err != nil || string(got) != "ab--\x00cd\x00" {
		t.Errorf("%q: %v", got, err)
	}
}

func TestAFileThatEndsWithZerosKeepsItsSize(t *testing.T) {
	archive := tarOf(t, file("a", 2))
	clear(archive[512:])
	if got, err := extracted(t.Context(), t, archive); err != nil || got != "a -rw-r-----\x00\x00" {
		t.Errorf("%q: %v", got, err)
	}
}

func TestTheSecondPassMustMatchThePlan(t *testing.T) {
	a, b := file("a", 1), file("b", 1)
	for name, second := range map[string][]tar.Header{"shorter": {a}, "longer": {a, b, b}, "resized": {a, file("b", 2)}, "reordered": {b, a}} {
		first, err := detect(t.Context(), archiveFile(t, tarOf(t, a, b)))
		changed, changedErr := detect(t.Context(), archiveFile(t, tarOf(t, second...)))
		root, rootErr := os.OpenRoot(t.TempDir())
		check(t, err, changedErr, rootErr)
		p := newPlan()
		check(t, first.list(p.add))
		if err := p.write(t.Context(), root, changed); !errors.Is(err, stableread.ErrChanged) {
			t.Errorf("%s: %v", name, err)
		}
		check(t, root.Close())
	}
}

func TestWritingStopsAtAnExistingName(t *testing.T) {
	for _, h := range []tar.Header{file("a", 1), special(tar.TypeDir, "a", ""), special(tar.TypeSymlink, "a", "b")} {
		archive, err := detect(t.Context(), archiveFile(t, tarOf(t, h)))
		root, rootErr := os.OpenRoot(t.TempDir())
		check(t, err, rootErr)
		p := newPlan()
		check(t, archive.list(p.add), root.WriteFile("a", nil, 0o600))
		if err := p.write(t.Context(), root, archive); !errors.Is(err, fs.ErrExist) {
			t.Errorf("type %q: %v", h.Typeflag, err)
		}
		check(t, root.Close())
	}
}

func TestATarWhoseContentChangesWhileItIsReadIsRefused(t *testing.T) {
	f := archiveFile(t, tarOf(t, file("a", 1)))
	archive, err := detect(t.Context(), f)
	check(t, err)
	err = archive.read(func(_ entry, content io.Reader) error {
		_, readErr := io.ReadAll(content)
		_, err := f.WriteAt([]byte("y"), 512)
		return errors.Join(readErr, err)
	})
	if !errors.Is(err, stableread.ErrChanged) {
		t.Error(err)
	}
}

// observedContext runs a function in the middle of an extraction, which checks its context before each read.
type observedContext struct {
	context.Context
	observe func()
}

func (c observedContext) Err() error {
	c.observe()
	return c.Context.Err()
}

func TestOnlyAFailureIsBlamedOnATouchedArchive(t *testing.T) {
	whole := tarOf(t, file("a", 1))
	for size, want := range map[int]error{len(whole): nil, 512: stableread.ErrChanged} {
		f, touched := archiveFile(t, whole[:size]), false
		guard, err := stableread.Begin(int(f.Fd()))
		check(t, err)
		ctx := observedContext{t.Context(), func() {
			for !touched { // until the file system's clock has advanced
				check(t, f.Chmod(0o600))
				touched, err = guard.Touched()
				check(t, err)
			}
		}}
		if err := Extract(ctx, f.Name(), filepath.Join(t.TempDir(), "out")); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", size, err, want)
		}
	}
}

func TestAnUnreadableArchiveIsNotCalledInvalid(t *testing.T) {
	dir := t.TempDir()
	err := Extract(t.Context(), dir, filepath.Join(dir, "out"))
	if _, ok := errors.AsType[*fs.PathError](err); !ok {
		t.Error(err)
	}
}
