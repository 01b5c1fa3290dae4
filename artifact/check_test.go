package artifact

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// finished makes a finished tree of a directory and returns the directory with its files.
func finished(t testing.TB, src string) (tree *Tree, dir string, chunks map[starling.Digest][]byte) {
	t.Helper()
	tree, root, chunks := create(t, src)
	t.Cleanup(func() { closeTree(t, tree) })
	fill(t, tree, chunks)
	if err := tree.Finish(t.Context()); err != nil {
		t.Fatal(err)
	}
	return tree, filepath.Join(root.Name(), FilesDir), chunks
}

// from returns the chunks to Mend, and counts them.
func from(tree *Tree, chunks map[starling.Digest][]byte, n *atomic.Int64) func(context.Context, int, []byte) ([]byte, error) {
	return func(_ context.Context, i int, buf []byte) ([]byte, error) {
		n.Add(1)
		return append(buf[:0], chunks[tree.manifest.Chunks[i].Digest]...), nil
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// whileWritable runs change with write permission on path, which a user other than root needs, and restores the mode.
func whileWritable(t *testing.T, path string, change func()) {
	t.Helper()
	st, err := os.Stat(path)
	must(t, err)
	must(t, os.Chmod(path, st.Mode()|0o200))
	change()
	must(t, os.Chmod(path, st.Mode()))
}

// bytesRead is what this process has read so far, from the page cache as well.
func bytesRead(t *testing.T) (n int64) {
	t.Helper()
	b, err := os.ReadFile("/proc/self/io")
	must(t, err)
	if _, err := fmt.Sscanf(string(b), "rchar: %d", &n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestChangedTreesAreMended(t *testing.T) {
	testenv.Integration(t)
	rewrite := func(name, text string) func(*testing.T, string) {
		return func(t *testing.T, dir string) { must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0)) }
	}
	tests := []struct {
		name    string
		harm    func(t *testing.T, dir string)
		changed []string
		aside   string // a file that is kept; empty: none
	}{
		{"nothing", func(*testing.T, string) {}, nil, ""},
		{"content", rewrite("a-b", "DASH sorts before slash"), []string{"a-b"}, "a-b"},
		{"longer", func(t *testing.T, dir string) {
			whileWritable(t, filepath.Join(dir, "a0"), func() { rewrite("a0", "digit sorts after slash, and on")(t, dir) })
		}, []string{"a0"}, "a0"},
		{"cut", rewrite("a/x", ""), []string{"a/x"}, "a/x"},
		{"one byte of many", func(t *testing.T, dir string) {
			f, err := os.OpenFile(filepath.Join(dir, "a/x"), os.O_WRONLY, 0)
			must(t, err)
			_, err = f.WriteAt([]byte{0, 1, 2}, 2<<20)
			must(t, errors.Join(err, f.Close()))
		}, []string{"a/x"}, "a/x"},
		{"empty file has grown", rewrite("a/empty", "no more"), []string{"a/empty"}, "a/empty"},
		{"deleted file", func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, "deep/er/still/file"))) }, []string{"deep/er/still/file"}, ""},
		{"deleted directory", func(t *testing.T, dir string) { must(t, os.RemoveAll(filepath.Join(dir, "deep"))) },
			[]string{"deep", "deep/er", "deep/er/still", "deep/er/still/file", "deep/er/ünï<&>cödé name", "deep/up"}, ""},
		{"mode", func(t *testing.T, dir string) { must(t, os.Chmod(filepath.Join(dir, "a/x"), 0o600)) }, nil, ""},
		{"mode of a directory", func(t *testing.T, dir string) { must(t, os.Chmod(filepath.Join(dir, "locked"), 0o777)) }, nil, ""},
		{"time", func(t *testing.T, dir string) {
			must(t, os.Chtimes(filepath.Join(dir, "a/x"), time.Now(), time.Now()))
		}, nil, ""},
		{"the time put back after a change", func(t *testing.T, dir string) {
			path := filepath.Join(dir, "a-b")
			st, err := os.Stat(path)
			must(t, err)
			rewrite("a-b", "DASH sorts before slash")(t, dir)
			must(t, os.Chtimes(path, st.ModTime(), st.ModTime()))
		}, []string{"a-b"}, "a-b"},
		{"link", func(t *testing.T, dir string) {
			must(t, os.Remove(filepath.Join(dir, "current")))
			must(t, os.Symlink("/etc", filepath.Join(dir, "current")))
		}, []string{"current"}, ""},
		{"a link in a file's place", func(t *testing.T, dir string) {
			must(t, os.Remove(filepath.Join(dir, "a0")))
			must(t, os.Symlink("/etc/passwd", filepath.Join(dir, "a0")))
		}, []string{"a0"}, ""},
		{"a file in a directory's place", func(t *testing.T, dir string) {
			must(t, os.RemoveAll(filepath.Join(dir, "a")))
			write(t, dir, "a", []byte("a file"), 0o644)
		}, []string{"a", "a/empty", "a/x"}, "a"},
		{"a directory in a file's place", func(t *testing.T, dir string) {
			must(t, os.Remove(filepath.Join(dir, "a0")))
			write(t, dir, "a0/inner", []byte("x"), 0o644)
		}, []string{"a0"}, "a0/inner"},
		{"extra files", func(t *testing.T, dir string) {
			write(t, dir, "a/cache/new", []byte("x"), 0o644)
			whileWritable(t, filepath.Join(dir, "locked"), func() { write(t, dir, "locked/new", []byte("x"), 0o644) })
		}, nil, "a/cache/new"},
		{"everything", func(t *testing.T, dir string) {
			entries, err := os.ReadDir(dir)
			must(t, err)
			for _, e := range entries {
				must(t, os.RemoveAll(filepath.Join(dir, e.Name())))
			}
		}, []string{"a", "a-b", "a/empty", "a/x", "a0", "current", "dangling", "deep", "deep/er", "deep/er/still", "deep/er/still/file",
			"deep/er/ünï<&>cödé name", "deep/up", "hollow", "locked"}, ""},
	}
	src := sample(t)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tree, dir, chunks := finished(t, src)
			tt.harm(t, dir)
			d, err := tree.Check(t.Context(), true)
			must(t, err)
			if d == nil {
				if tt.name != "nothing" {
					t.Fatal("no damage was found")
				}
				return
			}
			if got := d.Changed(); !slices.Equal(got, tt.changed) {
				t.Errorf("changed %q, want %q", got, tt.changed)
			}
			var fetched atomic.Int64
			must(t, tree.Mend(t.Context(), d, "aside", from(tree, chunks, &fetched)))
			if got, want := listing(t, dir), listing(t, src); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
			if st, err := os.Stat(filepath.Join(dir, "a/x")); err != nil || st.ModTime().Unix() != tree.manifest.Time && tree.manifest.Time != 0 {
				t.Errorf("a/x: %v, %v", st, err)
			}
			if tt.changed == nil && fetched.Load() > 0 {
				t.Errorf("%d chunks were fetched", fetched.Load())
			}
			if tt.aside != "" {
				if _, err := os.Stat(filepath.Join(filepath.Dir(dir), "aside", tt.aside)); err != nil {
					t.Error(err)
				}
			}
			if d, err := tree.Check(t.Context(), true); d != nil || err != nil {
				t.Errorf("still damaged: %+v, %v", d, err)
			}
			if !tree.Complete() {
				t.Error("not all chunks are held again")
			}
		})
	}
}

// A tree that nobody has touched is not read, whatever its size, nor is one of a program that left no stamps.
func TestCheckReadsOnlyWhatHasChanged(t *testing.T) {
	tree, dir, _ := finished(t, sample(t))
	for _, how := range []string{"with stamps", "without"} {
		if how == "without" {
			must(t, os.Remove(filepath.Join(filepath.Dir(dir), stampsFile)))
			must(t, os.Chtimes(filepath.Join(filepath.Dir(dir), haveFile), time.Time{}, time.Now())) // or all may be of one tick
			time.Sleep(fileTick)
		}
		before := bytesRead(t)
		if d, err := tree.Check(t.Context(), true); d != nil || err != nil {
			t.Errorf("%s: %+v, %v", how, d, err)
		}
		if n := bytesRead(t) - before; n > 64<<10 {
			t.Errorf("%s: %d bytes were read", how, n)
		}
	}
	must(t, os.WriteFile(filepath.Join(dir, "a-b"), []byte("DASH sorts before slash"), 0))
	if d, err := tree.Check(t.Context(), false); err != nil || d == nil || !slices.Equal(d.Changed(), []string{"a-b"}) {
		t.Errorf("a change without stamps: %+v, %v", d, err)
	}
}

// However quickly a file is changed after the tree is finished, it is found.
func TestChangeAtOnceIsFound(t *testing.T) {
	src := t.TempDir()
	write(t, src, "f", []byte("one"), 0o644)
	for range 20 {
		tree, dir, _ := finished(t, src)
		must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("two"), 0))
		if d, err := tree.Check(t.Context(), false); err != nil || d == nil {
			t.Errorf("%+v, %v", d, err)
		}
	}
}

// What a hook has changed stays until the release is activated anew; what the app changes beside it does not.
func TestWhatAHookHasChangedStays(t *testing.T) {
	tree, dir, chunks := finished(t, sample(t))
	before, err := tree.Look()
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "a-b"), []byte("port = 8080"), 0))
	must(t, os.Remove(filepath.Join(dir, "dangling")))
	names, err := tree.Exempt(before)
	if err != nil || !slices.Equal(names, []string{"a-b", "dangling"}) {
		t.Fatalf("%q, %v", names, err)
	}
	if d, err := tree.Check(t.Context(), false); d != nil || err != nil {
		t.Errorf("%+v, %v", d, err)
	}
	must(t, os.WriteFile(filepath.Join(dir, "a-b"), []byte("port = 8081"), 0))
	whileWritable(t, filepath.Join(dir, "a0"), func() { must(t, os.WriteFile(filepath.Join(dir, "a0"), []byte("DIGIT sorts after slash"), 0)) })
	var n atomic.Int64
	d, err := tree.Check(t.Context(), false)
	if err != nil || d == nil || !slices.Equal(d.Changed(), []string{"a0"}) {
		t.Fatalf("%+v, %v", d, err)
	}
	must(t, tree.Mend(t.Context(), d, "aside", from(tree, chunks, &n)))
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		return string(b)
	}
	if read("a-b") != "port = 8081" || read("a0") != "digit sorts after slash" {
		t.Errorf("%q, %q", read("a-b"), read("a0"))
	}
	if d, err = tree.Check(t.Context(), true); err != nil || d == nil {
		t.Fatalf("%+v, %v", d, err)
	}
	must(t, tree.Mend(t.Context(), d, "aside", from(tree, chunks, &n)))
	if read("a-b") != "dash sorts before slash" {
		t.Errorf("%q", read("a-b"))
	}
	if _, err := os.Lstat(filepath.Join(dir, "dangling")); err != nil {
		t.Error(err)
	}
}

// Python writes compiled modules anew beside their sources: that is neither undone at each start, nor kept for good.
func TestCompiledModulesMayChange(t *testing.T) {
	src := t.TempDir()
	write(t, src, "app.py", []byte("print(1)"), 0o644)
	write(t, src, "__pycache__/app.cpython-311.pyc", []byte("compiled, of another time"), 0o644)
	tree, dir, chunks := finished(t, src)
	module := filepath.Join(dir, "__pycache__/app.cpython-311.pyc")
	must(t, os.WriteFile(module+".tmp", []byte("compiled here"), 0o644))
	must(t, os.Rename(module+".tmp", module))
	write(t, dir, "__pycache__/other.cpython-311.pyc", []byte("compiled here, too"), 0o644)
	if d, err := tree.Check(t.Context(), false); d != nil || err != nil {
		t.Errorf("started again: %+v, %v", d, err)
	}
	must(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte("print(2)"), 0)) // in the same chunk
	for _, anew := range []bool{false, true} {
		d, err := tree.Check(t.Context(), anew)
		if err != nil || d == nil {
			t.Fatalf("anew %v: %+v, %v", anew, d, err)
		}
		must(t, tree.Mend(t.Context(), d, "aside", from(tree, chunks, new(atomic.Int64))))
		b, err := os.ReadFile(module)
		must(t, err)
		if got := string(b) == "compiled here"; got == anew {
			t.Errorf("anew %v: the module is %q", anew, b)
		}
	}
	if got := listing(t, dir); got != listing(t, src) {
		t.Errorf("got\n%s", got)
	}
}

// A disk that loses bytes tells nobody: it is noticed when somebody reads them, and remembered.
func TestRotIsRemembered(t *testing.T) {
	src := sample(t)
	tree, dir, chunks := finished(t, src)
	path := filepath.Join(dir, "a-b")
	must(t, os.WriteFile(path, []byte("DASH sorts before slash"), 0))
	now, _, err := tree.survey(false)
	must(t, err)
	stamps, err := tree.readStamps(now)
	must(t, err)
	at, _ := tree.entry("a-b")
	stamps[at] = now[at].stamp // as if nobody had written to it
	must(t, tree.writeStamps(stamps))
	if d, err := tree.Check(t.Context(), true); d != nil || err != nil {
		t.Fatalf("found without reading: %+v, %v", d, err)
	}
	lost := 0
	for i := range tree.manifest.Chunks {
		if _, err := tree.ReadChunk(i, nil); errors.Is(err, starling.ErrCorrupt) {
			lost++
		}
	}
	d, err := tree.Check(t.Context(), false)
	if err != nil || lost != 1 || d == nil {
		t.Fatalf("%d chunks lost, %+v, %v", lost, d, err)
	}
	var n atomic.Int64
	must(t, tree.Mend(t.Context(), d, "aside", from(tree, chunks, &n)))
	if got := listing(t, dir); got != listing(t, src) || !tree.Complete() {
		t.Errorf("got\n%s", got)
	}
}

func TestRemovedTreeIsNotFound(t *testing.T) {
	tree, dir, _ := finished(t, sample(t))
	must(t, os.RemoveAll(dir))
	for _, again := range []bool{false, true} {
		if again {
			must(t, os.Mkdir(dir, 0o755))
		}
		if _, err := tree.Check(t.Context(), true); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("made again: %v: %v", again, err)
		}
	}
}

func TestMendingThatFailsLeavesWhatIsThere(t *testing.T) {
	tree, dir, _ := finished(t, sample(t))
	must(t, os.WriteFile(filepath.Join(dir, "a-b"), []byte("DASH sorts before slash"), 0))
	d, err := tree.Check(t.Context(), true)
	must(t, err)
	for want, fetch := range map[error]func(context.Context, int, []byte) ([]byte, error){
		starling.ErrNotFound: func(context.Context, int, []byte) ([]byte, error) { return nil, starling.ErrNotFound },
		starling.ErrCorrupt:  func(_ context.Context, _ int, buf []byte) ([]byte, error) { return buf, nil },
	} {
		if err := tree.Mend(t.Context(), d, "aside", fetch); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "a-b")); err != nil || string(b) != "DASH sorts before slash" {
		t.Errorf("%q, %v", b, err)
	}
	if d, err := tree.Check(t.Context(), true); d == nil || err != nil {
		t.Errorf("the damage is forgotten: %v", err)
	}
}

func TestCheckOfManyFiles(t *testing.T) {
	testenv.Slow(t)
	if st, err := os.Stat("/dev/shm"); err == nil && st.IsDir() {
		t.Setenv("TMPDIR", "/dev/shm") // disks take long to remove so many
	}
	src := t.TempDir()
	for i := range 10_000 {
		write(t, src, fmt.Sprintf("lib/%02d/%d.js", i%100, i), []byte(strings.Repeat(fmt.Sprint(i), 50)), 0o644)
	}
	began := time.Now()
	tree, dir, chunks := finished(t, src)
	t.Logf("10,000 files written in %s", time.Since(began))
	began = time.Now()
	if d, err := tree.Check(t.Context(), true); d != nil || err != nil {
		t.Fatalf("%+v, %v", d, err)
	}
	quick := time.Since(began)
	must(t, os.RemoveAll(filepath.Join(dir, "lib/07")))
	began = time.Now()
	d, err := tree.Check(t.Context(), true)
	must(t, err)
	var n atomic.Int64
	must(t, tree.Mend(t.Context(), d, "aside", from(tree, chunks, &n)))
	t.Logf("10,000 files: checked in %s, 100 lost ones mended in %s with %d of %d chunks", quick, time.Since(began), n.Load(), len(tree.manifest.Chunks))
	if d, err := tree.Check(t.Context(), true); d != nil || err != nil {
		t.Errorf("the tree is not what it was: %v", err)
	}
}

// The files of a download have their final sizes from the start, and must not be taken for verified.
func TestUnfinishedTreeIsNotChecked(t *testing.T) {
	tree, _, chunks := create(t, sample(t))
	defer closeTree(t, tree)
	if _, err := tree.Check(t.Context(), false); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("before the first chunk: %v", err)
	}
	fill(t, tree, chunks)
	must(t, tree.Finish(t.Context()))
	if d, err := tree.Check(t.Context(), false); d != nil || err != nil {
		t.Errorf("when finished: %+v, %v", d, err)
	}
}

func TestActivationRestoresTheModeOfTheTopDirectory(t *testing.T) {
	tree, dir, _ := finished(t, sample(t))
	fresh, err := os.Stat(dir)
	must(t, err)
	for _, mode := range []os.FileMode{0o700, 0o777} {
		must(t, os.Chmod(dir, mode))
		_, err := tree.Check(t.Context(), true)
		must(t, err)
		now, err := os.Stat(dir)
		must(t, err)
		if now.Mode() != fresh.Mode() {
			t.Errorf("the mode is %v, want %v", now.Mode(), fresh.Mode())
		}
	}
}
