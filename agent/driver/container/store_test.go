package container

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

const layerFiles = 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func storeOn(t *testing.T, disk *testdisk.Disk) *Store {
	if err := oci.ProbeStubs(filepath.Join(disk.Dir, probeDir)); err != nil {
		t.Skip(err)
	}
	return &Store{Dir: disk.Dir, Keeper: []string{"/bin/true"}, Log: slog.New(slog.DiscardHandler)}
}

// release is an image of one layer. Each version changes the first file and all times.
type release struct {
	*oci.Image
	entries []testimage.Entry
}

func newRelease(t *testing.T, version int, above ...[]byte) (r release) {
	for i := range layerFiles {
		header := tar.Header{Name: fmt.Sprint(i), ModTime: time.Unix(int64(version), 0)}
		r.entries = append(r.entries, testimage.Entry{Header: header, Body: bytes.Repeat([]byte{byte(i)}, 40_000)})
	}
	r.entries[0].Body = fmt.Append(nil, version)
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "layers"), 0o700))
	for name, content := range (testimage.Image{Layers: append([][]byte{testimage.Layer(r.entries...)}, above...)}).Artifact() {
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	var err error
	r.Image, err = oci.Open(dir)
	must(t, err)
	return r
}

func (r release) unpack(ctx context.Context, s *Store, verified ...*oci.Image) error {
	return s.Unpack(ctx, r.Dir, r.Dir+".verified", verified)
}

func (r release) check(t *testing.T, s *Store) {
	t.Helper()
	for _, e := range r.entries {
		if got, err := s.readInLayers([]string{r.LayerID(0)}, "/"+e.Name); err != nil || !bytes.Equal(got, e.Body) {
			t.Fatalf("file %s is wrong: %d bytes, %v", e.Name, len(got), err)
		}
	}
}

func keep(t *testing.T, s *Store, dirs ...string) {
	must(t, s.Collect(func() ([]string, error) { return dirs, nil }))
}

func wantStored(t *testing.T, s *Store, want int) {
	t.Helper()
	if files, err := os.ReadDir(filepath.Join(oci.StoreLowerDir(filepath.Join(s.Dir, filesDir)), oci.ContentDir)); err != nil || len(files) != want {
		t.Fatalf("%d files are stored, want %d: %v", len(files), want, err)
	}
}

// interruption calls do before a given read of the layer, since each read consults the context.
type interruption struct {
	context.Context
	reads int
	do    func()
}

func (c *interruption) Err() error {
	if c.reads--; c.reads == 0 {
		c.do()
	}
	return c.Context.Err()
}

func TestFilesAreStoredOnceAndCollected(t *testing.T) {
	s, v1, v2, v3 := storeOn(t, testdisk.New(t, "ext4")), newRelease(t, 1), newRelease(t, 2), newRelease(t, 3)
	must(t, errors.Join(v1.unpack(t.Context(), s), v2.unpack(t.Context(), s)))
	wantStored(t, s, layerFiles+1)
	v1.check(t, s)
	keep(t, s, v2.Dir)
	wantStored(t, s, layerFiles)
	v2.check(t, s)
	must(t, v3.unpack(&interruption{t.Context(), 3, func() { keep(t, s, v3.Dir) }}, s))
	wantStored(t, s, layerFiles)
	v3.check(t, s)
	keep(t, s)
	wantStored(t, s, 0)
	ctx, cancel := context.WithCancel(t.Context())
	if err := v1.unpack(&interruption{ctx, 3, cancel}, s); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v", err)
	}
	wantStored(t, s, 0)
}

func TestUnpackSurvivesPowerCuts(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			disk := testdisk.New(t, kind)
			s := storeOn(t, disk)
			for reads := 2; reads <= 4; reads++ {
				r := newRelease(t, reads)
				must(t, s.prepare())
				keep(t, s, r.Dir) // the previous layer becomes a spare
				if r.unpack(&interruption{t.Context(), reads, func() { disk.CutPower(reads != 3) }}, s) == nil {
					t.Fatal("it succeeded without power")
				}
				disk.Boot()
				s = storeOn(t, disk)
				must(t, r.unpack(t.Context(), s))
				keep(t, s, r.Dir)
				disk.CutPower(false)
				disk.Boot()
				s = storeOn(t, disk)
				r.check(t, s)
			}
		})
	}
}

func TestALayerIsUnpackedOverAnUnusedOne(t *testing.T) {
	s, v1, v2, v3 := storeOn(t, testdisk.New(t, "ext4")), newRelease(t, 1), newRelease(t, 2), newRelease(t, 3)
	must(t, errors.Join(v1.unpack(t.Context(), s), v2.unpack(t.Context(), s)))
	stubOf := func(r release) os.FileInfo {
		root, _ := layerRoot(s.Dir, r.DiffIDs[0].Encoded())
		f, err := os.Open(filepath.Join(root, "1")) // while it is open, no new file gets its inode number
		must(t, err)
		t.Cleanup(func() { must(t, f.Close()) })
		info, err := f.Stat()
		must(t, err)
		return info
	}
	before := stubOf(v1)
	keep(t, s, v2.Dir, v3.Dir)
	must(t, v3.unpack(t.Context(), s))
	if after := stubOf(v3); !os.SameFile(before, after) || after.ModTime().Unix() != 3 || stubOf(v2).ModTime().Unix() != 2 {
		t.Errorf("the stub was %+v, and is %+v", before, after)
	}
	v2.check(t, s)
	v3.check(t, s)
	keep(t, s, v1.Dir)
	must(t, v1.unpack(t.Context(), s))
	v1.check(t, s)
	if left, err := os.ReadDir(filepath.Join(s.Dir, trashDir)); err != nil || len(left) > 0 {
		t.Errorf("in the trash: %v, %v", left, err)
	}
}

func TestLayersOfBothFormatsStayUsable(t *testing.T) {
	disk, v1, v2 := testdisk.New(t, "ext4"), newRelease(t, 1), newRelease(t, 2)
	plain, s := storeOn(t, disk), storeOn(t, disk)
	plain.probed, plain.plain = true, true
	must(t, errors.Join(v1.unpack(t.Context(), plain), v1.unpack(t.Context(), s)))
	wantStored(t, s, 0)
	must(t, errors.Join(v2.unpack(t.Context(), s), v2.unpack(t.Context(), plain))) // as after a downgrade of the kernel
	keep(t, plain, v1.Dir, v2.Dir)
	wantStored(t, s, 0)
	v1.check(t, s)
	v2.check(t, s)
}

func TestOnlyALinkedLayerIsNotVerifiedAgain(t *testing.T) {
	s := storeOn(t, testdisk.New(t, "ext4"))
	base, other, linked, copied, claiming := newRelease(t, 1), newRelease(t, 2), newRelease(t, 1), newRelease(t, 1), newRelease(t, 2)
	must(t, errors.Join(base.unpack(t.Context(), s), other.unpack(t.Context(), s)))
	const layer = "/layers/000.tar"
	for _, r := range []release{linked, claiming} {
		must(t, errors.Join(os.Remove(r.Dir+layer), os.Link(base.Dir+layer, r.Dir+layer)))
	}
	reads := func(r release) (read bool) {
		must(t, r.unpack(&interruption{t.Context(), 1, func() { read = true }}, s, base.Image))
		return read
	}
	if link, duplicate := reads(linked), reads(copied); link || !duplicate {
		t.Errorf("read the link: %v; read the copy: %v", link, duplicate)
	}
	if claiming.unpack(t.Context(), s, base.Image, other.Image) == nil {
		t.Error("an image got a layer that it does not contain")
	}
}

func TestAnImageWithALongPathRunsWithoutMetacopy(t *testing.T) {
	s := storeOn(t, testdisk.New(t, "ext4"))
	for _, length := range []int{100, 300} { // the images share their lower layer
		name := strings.Repeat("directory/", length/10) + "file"
		r := newRelease(t, 1, testimage.Layer(testimage.Entry{Name: name, Body: []byte("1")}))
		must(t, r.unpack(t.Context(), s))
		r.check(t, s)
		o := order{Store: s.Dir, Layers: []string{r.DiffIDs[1].Encoded(), r.DiffIDs[0].Encoded()}}
		if _, stubs := o.lowerDirs(); stubs != (length == 100) {
			t.Errorf("a path of %d bytes: stubs %t", length, stubs)
		}
	}
}
