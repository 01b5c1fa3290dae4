package oci

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

var extractSeeds = flag.Int("extract.seeds", 60, "generated images that are compared with go-archive")

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// generatedLayer returns entries of every kind. Unless it is ordinary, they may replace each other or lie below symlinks.
func generatedLayer(r *rand.Rand, ordinary bool) []testimage.Entry {
	var entries []testimage.Entry
	var targets []string
	when := func() time.Time { return time.Unix(oneOf(r, r.Int64N(1e9), r.Int64N(1e9), -5, 1e11), r.Int64N(1e9)) }
	for i := range r.IntN(25) {
		dir := oneOf(r, ".", "a", "a/b", "a/b/c", "d", "d/b")
		e := testimage.Entry{
			Name: path.Join(dir, fmt.Sprint(i)), Uid: r.IntN(3), Gid: r.IntN(3), Mode: r.Int64N(0o10000),
			ModTime: when(), AccessTime: when(), Format: tar.FormatPAX,
			PAXRecords: oneOf(r, nil, map[string]string{xattrPrefix + "user.a": oneOf(r, "1", ""), xattrPrefix + redirectXattr: "/0"},
				map[string]string{capabilityXattr: "\x01\x00\x00\x02\x80" + strings.Repeat("\x00", 15)})}
		if !ordinary && r.IntN(8) == 0 {
			e.Name = oneOf(r, dir, "0", "1/x", ".wh.0/x")
		}
		switch kind := r.IntN(10); {
		case kind < 2:
			e.Typeflag, e.Name = tar.TypeDir, dir+"/"
		case kind == 2:
			e.Name = path.Join(dir, oneOf(r, ".wh..wh..opq", fmt.Sprint(".wh.", i)))
		case kind == 3 && len(targets) > 0:
			e.Typeflag, e.Linkname = tar.TypeLink, oneOf(r, targets...)
		case kind == 4:
			e.Typeflag, e.Linkname, e.PAXRecords = tar.TypeSymlink, oneOf(r, "a", "/d", "."), nil
		case kind == 5:
			e.Typeflag, e.Devmajor, e.Devminor, e.PAXRecords = oneOf[byte](r, tar.TypeFifo, tar.TypeChar, tar.TypeBlock), 240, 3, nil
		default:
			e.Body = bytes.Repeat([]byte{'x'}, oneOf(r, 0, 1, 1, 700, 700, 5000, 5000, bufferBytes+r.IntN(2)))
			if len(e.Body) > 0 {
				e.Body[len(e.Body)-1] = byte(r.IntN(3))
			}
		}
		if e.Body != nil || !ordinary {
			targets = append(targets, e.Name)
		}
		e.Name = oneOf(r, "", "./", "/") + e.Name
		entries = append(entries, e)
	}
	return entries
}

// earlierVersion returns a layer in which many entries differ in one property.
func earlierVersion(r *rand.Rand, entries []testimage.Entry) []byte {
	var earlier []testimage.Entry
	for _, e := range entries {
		earlier = append(earlier, e)
		last := &earlier[len(earlier)-1]
		last.ModTime = time.Unix(7, 0)
		if len(e.Body) > 0 {
			oneOf(r, func() {}, func() { last.Uid++ }, func() { last.Gid++ }, func() { last.Mode ^= 0o4000 },
				func() { last.Body = bytes.ToUpper(e.Body) },
				func() { last.PAXRecords = map[string]string{xattrPrefix + "user.earlier": "1"} },
			)()
		}
	}
	return testimage.Layer(earlier...)
}

// viewOf describes what a container would see of the layers.
func viewOf(t *testing.T, lower ...string) string {
	t.Helper()
	mount, err := mountDetached(lower...)
	noError(t, err)
	defer func() { noError(t, unix.Close(mount)) }()
	var view strings.Builder
	top, firstName := pathOf(mount), map[uint64]string{}
	noError(t, fs.WalkDir(os.DirFS(top), ".", func(name string, e fs.DirEntry, err error) error {
		if name == ContentDir {
			return fs.SkipDir
		} else if name == "." || err != nil {
			return err
		}
		var st unix.Stat_t
		file := top + "/" + name
		noError(t, unix.Lstat(file, &st))
		if st.Mtim.Sec > 1e9 { // an implied directory
			st.Mtim, st.Atim = unix.Timespec{}, unix.Timespec{}
		}
		if firstName[st.Ino] == "" {
			firstName[st.Ino] = name
		}
		var content []byte
		var target string
		if e.Type().IsRegular() {
			content, err = os.ReadFile(file)
		} else if e.Type() == fs.ModeSymlink {
			target, err = os.Readlink(file)
			st.Atim = unix.Timespec{} // resolving it changes this
		}
		fmt.Fprintln(&view, name, firstName[st.Ino], st.Mode, st.Uid, st.Gid, st.Nlink, st.Rdev, st.Size, st.Mtim, st.Atim,
			crc32.ChecksumIEEE(content), target, attributesOf(t, file))
		return err
	}))
	return view.String()
}

func attributesOf(t *testing.T, file string) (all []string) {
	buf := make([]byte, 1024)
	n, err := unix.Llistxattr(file, buf)
	noError(t, err)
	for _, key := range strings.FieldsFunc(string(buf[:n]), func(r rune) bool { return r == 0 }) {
		n, err := unix.Lgetxattr(file, key, buf)
		noError(t, err)
		all = append(all, fmt.Sprintf("%s=%x", key, buf[:n]))
	}
	slices.Sort(all)
	return all
}

// comparison unpacks images with go-archive, and with the extractor: alone, with a file store, and over earlier images,
// each from tar files and from split layers.
type comparison struct {
	store *FileStore
	dirs  int
}

func newComparison(t *testing.T) *comparison {
	t.Chdir(testdisk.New(t, "ext4").Dir) // short paths fit in a mount option
	if _, err := os.Stat("/sys/module/overlay/parameters/metacopy"); err != nil {
		t.Skip("needs overlayfs")
	}
	noError(t, ProbeStubs("probe"))
	store, err := OpenFileStore("store")
	noError(t, err)
	return &comparison{store: store}
}

func (c *comparison) view(t *testing.T, img *Image, unpack func(i int, dir string) error) string {
	lower := []string{StoreLowerDir("store")}
	for i := range img.DiffIDs {
		c.dirs++
		dir := fmt.Sprint(c.dirs)
		noError(t, os.Mkdir(dir, 0o755))
		defer func() { noError(t, os.RemoveAll(dir)) }()
		if err := unpack(i, dir); err != nil {
			t.Log(err)
			return "refused"
		}
		lower = slices.Insert(lower, 0, dir)
	}
	return viewOf(t, lower...)
}

func (c *comparison) check(t *testing.T, img *Image, ordinary bool, earlier ...*Image) {
	want := c.view(t, img, func(i int, dir string) error { return img.unpackAny(t.Context(), i, dir, testIDs, &Usage{}) })
	c.compare(t, img, want, ordinary, earlier)
	var layers [][]byte
	for i := range img.DiffIDs {
		layer, err := os.ReadFile(img.layerPath(i))
		noError(t, err)
		layers = append(layers, layer)
	}
	noError(t, c.store.Sweep(nil)) // so that the packs are read
	c.compare(t, importSplit(t, "", false, layers...), want, ordinary, earlier)
}

func (c *comparison) compare(t *testing.T, img *Image, want string, ordinary bool, earlier []*Image) {
	for way, over := range append([]*Image{nil, nil}, earlier...) {
		store := c.store
		if way == 0 {
			store = nil
		}
		got := c.view(t, img, func(i int, dir string) (err error) {
			if over != nil {
				_, err := over.UnpackLayer(t.Context(), i, dir, testIDs, store, &Usage{})
				t.Log("the earlier layer:", err)
			}
			if !ordinary {
				_, err = img.UnpackLayer(t.Context(), i, dir, testIDs, store, &Usage{})
				return err
			}
			return img.readLayer(t.Context(), i, store != nil, func(layer *layerReader) error { // no fallback
				_, err := extract(layer, dir, testIDs, store, &Usage{})
				return err
			})
		})
		if got != want || ordinary && got == "refused" {
			t.Fatalf("way %d, split %t: got\n%s\nwant\n%s", way, img.split != nil, got, want)
		}
	}
}

func TestUnpackLayerEqualsGoArchive(t *testing.T) {
	c := newComparison(t)
	for seed := range testenv.Seeds(*extractSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, ordinary := rand.New(rand.NewPCG(uint64(seed), 0)), seed%2 == 0
			lower, upper := generatedLayer(r, true), generatedLayer(r, ordinary)
			c.check(t, stored(t, testimage.Layer(lower...), testimage.Layer(upper...)), ordinary,
				stored(t, earlierVersion(r, lower), earlierVersion(r, upper)), stored(t, earlierVersion(r, upper), earlierVersion(r, lower)))
		})
	}
	t.Run("leftovers", func(t *testing.T) {
		of := func(entries ...testimage.Entry) *Image { return stored(t, testimage.Layer(entries...)) }
		a, b := testimage.Entry{Name: "d/a", Body: []byte("1")}, testimage.Entry{Name: "e/a", Body: []byte("1")}
		link := testimage.Entry{Name: b.Name, Typeflag: tar.TypeLink, Linkname: a.Name}
		c.check(t, of(link), false, of(a))
		c.check(t, of(a, b), true, of(a, link), of(entry("d", tar.TypeSymlink, "e"), b))
		c.check(t, of(entry("d", tar.TypeSymlink, "e"), b), true, of(a))
		c.check(t, of(a), true, of(entry(".wh..wh..opq", tar.TypeReg, "")))
	})
	for _, format := range []string{"gnu", "posix"} {
		t.Run("sparse-"+format, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "sparse")
			noError(t, errors.Join(os.WriteFile(file, []byte(format), 0o600), os.Truncate(file, 1<<20)))
			layer, err := exec.CommandContext(t.Context(), "tar", "-cS", "--format", format, "-C", filepath.Dir(file), "sparse").Output()
			if err != nil {
				t.Skip("needs GNU tar:", err)
			}
			c.check(t, stored(t, layer), false)
		})
	}
}

func TestAWhiteoutAppliesOnlyToLowerLayers(t *testing.T) {
	c := newComparison(t)
	file := func(name string) testimage.Entry { return entry(name, tar.TypeReg, "") }
	lower := testimage.Layer(file("d/old"), file("f"))
	for _, upper := range [][]testimage.Entry{
		{file(".wh.d"), file(".wh.f"), file("d/new"), file("f")},
		{file("d/new"), file("f"), file(".wh.d"), file(".wh.f")},
		{file("d/.wh.old"), file("d/new"), file("d/.wh..wh..opq"), entry("d/.wh.old", tar.TypeLink, ".wh..wh.aufs")},
	} {
		img, flat := stored(t, lower, testimage.Layer(upper...)), t.TempDir()
		var mounted []string
		for line := range strings.Lines(c.view(t, img, func(i int, dir string) error {
			_, err := img.UnpackLayer(t.Context(), i, dir, testIDs, c.store, &Usage{})
			return err
		})) {
			mounted = append(mounted, strings.Fields(line)[0])
		}
		noError(t, img.Flatten(t.Context(), flat))
		if want := []string{"d", "d/new", "f"}; !slices.Equal(mounted, want) || !slices.Equal(namesIn(t, flat), want) {
			t.Errorf("mounted %v, flattened %v", mounted, namesIn(t, flat))
		}
	}
}
