package buildcache

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// memory is a store that counts what it is given.
type memory struct {
	mu     sync.Mutex
	chunks map[starling.Digest][]byte
	puts   int
	bytes  int
}

func newMemory() *memory { return &memory{chunks: map[starling.Digest][]byte{}} }

func (m *memory) Missing(_ context.Context, ds []starling.Digest) (out []starling.Digest, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range ds {
		if m.chunks[d] == nil {
			out = append(out, d)
		}
	}
	return out, nil
}

func (m *memory) Put(_ context.Context, d starling.Digest, data []byte) error {
	if len(data) == 0 || len(data) > starling.MaxChunkBytes || starling.DigestOf(data) != d {
		return starling.ErrCorrupt
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.chunks[d] = bytes.Clone(data)
	m.puts++
	m.bytes += len(data)
	return nil
}

func (m *memory) Chunk(_ context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data := m.chunks[d]
	if data == nil {
		return nil, starling.ErrNotFound
	}
	return append(buf[:0], data...), nil
}

// folder is a cache that builds write and read.
type folder struct {
	t   testing.TB
	dir string
}

func newFolder(t testing.TB) folder {
	dir := filepath.Join(t.TempDir(), "cache")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return folder{t, dir}
}

func (f folder) write(name, content string) {
	f.t.Helper()
	p := filepath.Join(f.dir, name)
	if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
		f.t.Fatal(err)
	}
	if err := os.WriteFile(p, []byte(content), 0o644); err != nil {
		f.t.Fatal(err)
	}
}

func (f folder) read(name string) string {
	f.t.Helper()
	b, err := os.ReadFile(filepath.Join(f.dir, name))
	if err != nil {
		f.t.Fatal(err)
	}
	return string(b)
}

func (f folder) save(old *Listing, to Store) *Saved {
	f.t.Helper()
	s, err := Save(f.t.Context(), f.dir, old, to)
	if err != nil {
		f.t.Fatal(err)
	}
	if s.Listing, err = Decode(s.Listing.Encode()); err != nil {
		f.t.Fatal(err)
	}
	return s
}

// print lists all that a tool could see of a folder.
func (f folder) print() string {
	f.t.Helper()
	var out strings.Builder
	err := filepath.WalkDir(f.dir, func(p string, d fs.DirEntry, err error) error {
		if err != nil || p == f.dir {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		what := ""
		switch {
		case info.Mode()&fs.ModeSymlink != 0:
			what, err = os.Readlink(p)
		case !d.IsDir():
			what = starling.DigestOf([]byte(f.read(strings.TrimPrefix(p, f.dir)))).Short()
		}
		fmt.Fprintln(&out, strings.TrimPrefix(p, f.dir), info.Mode(), info.ModTime().UnixNano(), what)
		return err
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return out.String()
}

func noise(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return string(b)
}

func restoreTo(t testing.TB, l *Listing, from Source) folder {
	t.Helper()
	f := folder{t, filepath.Join(t.TempDir(), "cache")}
	if err := Restore(t.Context(), f.dir, l, from); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestARestoredFolderIsTheSame(t *testing.T) {
	f, store := newFolder(t), newMemory()
	f.write("a/b", "one")
	f.write("a-b", "between a and what is in it")
	f.write("empty", "")
	f.write("long", noise(2*starling.MaxChunkBytes+5))
	f.write("odd name \xff", noise(sharedBytes))
	for i := range 20 {
		f.write(fmt.Sprintf("many/%d/file", i), noise(sharedBytes-i))
	}
	for _, err := range []error{
		os.Symlink("/cache/a", filepath.Join(f.dir, "link")),
		os.Chmod(filepath.Join(f.dir, "a/b"), 0o555),
		os.Chtimes(filepath.Join(f.dir, "a/b"), time.Time{}, time.Unix(1_000_000_000, 123)),
		os.Chmod(filepath.Join(f.dir, "a"), 0o555),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	want := f.print()
	l := f.save(nil, store).Listing
	if got := f.print(); got != want {
		t.Errorf("saving has changed the folder:\n%s\nwas\n%s", got, want)
	}
	restored := restoreTo(t, l, store)
	if got := restored.print(); got != want {
		t.Errorf("restored:\n%s\nwant\n%s", got, want)
	}
	for _, dir := range []string{f.dir, restored.dir} { // only root could remove them otherwise
		if err := os.Chmod(filepath.Join(dir, "a"), 0o755); err != nil {
			t.Error(err)
		}
	}
}

// Go touches what it uses, tools add and drop hash-named files: only what is new goes to the caches.
func TestASaveBringsChangesOnly(t *testing.T) {
	f, store := newFolder(t), newMemory()
	for i := range 100 {
		f.write(fmt.Sprintf("go-build/%02d/x", i), noise(100_000))
	}
	f.write("go-build/long", noise(3<<20))
	first := f.save(nil, store)
	if first.NewBytes != 100*100_000+3<<20 {
		t.Errorf("the first save packed %d bytes", first.NewBytes)
	}
	now := time.Now().Add(time.Hour)
	for _, name := range []string{"go-build/07/x", "go-build/long"} {
		if err := os.Chtimes(filepath.Join(f.dir, name), now, now); err != nil {
			t.Fatal(err)
		}
	}
	f.write("go-build/50/new", noise(1000))
	f.write("go-build/51/x", noise(100_000)) // of the same length
	second := f.save(first.Listing, store)
	if most := int64(101_000 + starling.MaxChunkBytes/2); second.NewBytes < 101_000 || second.NewBytes > most {
		t.Errorf("the second save packed %d bytes, want 101,000 and half a pack at most", second.NewBytes)
	}
	if got, want := restoreTo(t, second.Listing, store).print(), f.print(); got != want {
		t.Errorf("restored:\n%s\nwant\n%s", got, want)
	}
}

// However many builds there are, what is saved stays in proportion to the folder.
func TestPacksDoNotPileUp(t *testing.T) {
	f, store := newFolder(t), newMemory()
	var l *Listing
	for i := range 60 {
		f.write(fmt.Sprintf("x/%d", i), noise(200_000))
		if err := os.RemoveAll(filepath.Join(f.dir, "x", fmt.Sprint(i-20))); err != nil {
			t.Fatal(err)
		}
		l = f.save(l, store).Listing
		packed := 0
		for _, p := range l.Packs {
			packed += p.Size
		}
		if live := int(l.Bytes()); packed > 2*live+starling.MaxChunkBytes || len(l.Packs) > 2*live/starling.MaxChunkBytes+2 {
			t.Fatalf("after %d saves %d packs of %d bytes for %d", i+1, len(l.Packs), packed, live)
		}
	}
	if got, want := restoreTo(t, l, store).print(), f.print(); got != want {
		t.Errorf("restored:\n%s\nwant\n%s", got, want)
	}
}

func TestLostPacksAreMadeAgain(t *testing.T) {
	f, store := newFolder(t), newMemory()
	f.write("short", noise(3<<20/4))
	f.write("long", noise(2*starling.MaxChunkBytes))
	l := f.save(nil, store).Listing
	for _, p := range l.Packs[:2] {
		delete(store.chunks, p.Digest)
	}
	dir := filepath.Join(t.TempDir(), "cache")
	if err := Restore(t.Context(), dir, l, store); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("restored without a pack: %v", err)
	}
	l = f.save(l, store).Listing
	if got, want := restoreTo(t, l, store).print(), f.print(); got != want {
		t.Errorf("restored:\n%s\nwant\n%s", got, want)
	}
}

// What no build reads any more is dropped where tools can do without it, and nowhere else.
func TestWhatNobodyUsesIsDropped(t *testing.T) {
	f, store := newFolder(t), newMemory()
	if tells, err := TellsUse(f.dir); err != nil || !tells {
		t.Skipf("this file system does not tell reads: %v", err)
	}
	for _, name := range []string{"go-build/used", "go-build/idle", "go-mod/idle"} {
		f.write(name, noise(1000))
	}
	l := f.save(nil, store).Listing
	for i := range maxIdleSaves + 1 {
		f.read("go-build/used")
		if l = f.save(l, store).Listing; len(l.Files) != 5 && i < maxIdleSaves {
			t.Fatalf("%d entries after %d builds", len(l.Files), i+1)
		}
	}
	var left []string
	for i := range l.Files {
		left = append(left, l.Files[i].Path)
	}
	if got := strings.Join(left, " "); got != "go-build go-build/used go-mod go-mod/idle" {
		t.Errorf("left: %s", got)
	}
}

func TestAnIndexIsOfItsApp(t *testing.T) {
	if _, err := DecodeIndex([]byte(`{"app":"web"}`), "api"); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("the cache of another app: %v", err)
	}
	for _, bad := range []string{`{`, `{"app":"web","bytes":-1}`, `{"app":"web","listing":[{"size":0}]}`} {
		if _, err := DecodeIndex([]byte(bad), "web"); !errors.Is(err, starling.ErrCorrupt) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	files := []File{{Path: "a", Mode: 0o040755}, {Path: "a/b", Mode: 0o100644, Size: 3, Sum: 1}, {Path: "a/l", Mode: 0o120777, Link: "b"}}
	l := Listing{Packs: []starling.Chunk{{Digest: starling.DigestOf([]byte("one")), Size: 3}}, Files: files}
	f.Add(l.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(l.Encode())
		if err != nil || len(again.Files) != len(l.Files) {
			t.Errorf("%d entries, encoded again: %v", len(l.Files), err)
		}
		for i := range l.Files {
			if f := &l.Files[i]; f.stored() { // must not panic
				_ = l.Packs[f.Pack+f.packs()-1]
			}
		}
	})
}

// BenchmarkFolder saves and restores the folder named by STARLING_CACHE, such as a build cache of Go.
func BenchmarkFolder(b *testing.B) {
	dir := os.Getenv("STARLING_CACHE")
	if dir == "" {
		b.Skip("STARLING_CACHE names no folder")
	}
	store := newMemory()
	f := folder{b, dir}
	began := time.Now()
	l := f.save(nil, store).Listing
	b.Logf("%d files, %d bytes saved in %s", len(l.Files), l.Bytes(), time.Since(began))
	began = time.Now()
	f.save(l, store)
	b.Logf("again in %s; the listing has %d bytes", time.Since(began), len(l.Encode()))
	for b.Loop() {
		restoreTo(b, l, store)
	}
	b.SetBytes(l.Bytes())
}
