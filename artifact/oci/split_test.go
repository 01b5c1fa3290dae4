package oci

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/iotest"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

func splitTo(t testing.TB, dir string, r io.Reader, diffID digest.Digest) (splitLayer, error) {
	return split(&meter{ctx: t.Context(), r: r, total: new(atomic.Int64)}, diffID, dir, func(string) {})
}

func joined(t testing.TB, dir string, l *splitLayer) (layer []byte, err error) {
	err = join(t.Context(), dir, l, nil, func(j *joiner) (err error) {
		layer, err = io.ReadAll(j)
		return err
	})
	return layer, err
}

func importSplit(t *testing.T, cache string, keepTars bool, layers ...[]byte) *Image {
	t.Helper()
	src, err := OpenFiles(t.Context(), fstest.MapFS{"save.tar": {Data: testimage.Image{Layers: layers}.DockerSave()}}, "save.tar", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	announced, dir := map[string]string{}, filepath.Join(t.TempDir(), "image")
	src.Cache, src.KeepTars = cache, keepTars
	_, err = src.ImportSplit(t.Context(), "", dir, func(name string) {
		content, _ := os.ReadFile(filepath.Join(dir, name))
		mu.Lock()
		defer mu.Unlock()
		announced[name] = digest.FromBytes(content).String()
	})
	if err == nil && cache != "" {
		err = src.PruneCache()
	}
	img, openErr := Open(dir)
	if err := errors.Join(err, openErr, src.Close()); err != nil {
		t.Fatal(err)
	}
	if files := digestsIn(t, dir); !maps.Equal(announced, files) {
		t.Fatalf("announced %v, and wrote %v", announced, files)
	}
	for i, want := range layers {
		if got, err := joined(t, img.splitDir(i), &img.split[i]); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("layer %d differs: %v", i, err)
		}
	}
	return img
}

func digestsIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	if err := filepath.WalkDir(dir, func(name string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(name)
		files[name[len(dir)+1:]] = digest.FromBytes(content).String()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// manyFiles returns 40 MB in files of different content, with a large one in the middle.
func manyFiles(modified int64) (entries []testimage.Entry) {
	source := rand.NewChaCha8([32]byte{})
	for i := range 360 {
		e := testimage.Entry{Name: fmt.Sprint("app/", i), ModTime: time.Unix(modified, 0), Body: make([]byte, 100_000)}
		if i == 180 {
			e.Body = make([]byte, largeFileBytes)
		}
		_, _ = source.Read(e.Body)
		entries = append(entries, e)
	}
	return entries
}

func TestAnEditChangesOnePack(t *testing.T) {
	t.Parallel()
	before := digestsIn(t, importSplit(t, "", false, testimage.Layer(manyFiles(1)...)).splitDir(0))
	if len(before) < 6 {
		t.Fatalf("only %d files", len(before))
	}
	for name, c := range map[string]struct {
		edit  func([]testimage.Entry) []testimage.Entry
		packs int
	}{
		"only times": {func(e []testimage.Entry) []testimage.Entry { return e }, 0},
		"grown":      {func(e []testimage.Entry) []testimage.Entry { e[50].Body = append(e[50].Body, 1); return e }, 1},
		"removed":    {func(e []testimage.Entry) []testimage.Entry { return slices.Delete(e, 50, 51) }, 1},
		"added": {func(e []testimage.Entry) []testimage.Entry {
			return slices.Insert(e, 0, testimage.Entry{Name: "a", Body: []byte("1")})
		}, 1},
	} {
		after := digestsIn(t, importSplit(t, "", false, testimage.Layer(c.edit(manyFiles(2))...)).splitDir(0))
		maps.DeleteFunc(after, func(name, sum string) bool { return before[name] == sum })
		if _, ok := after[skeletonName]; !ok || len(after) != 1+c.packs {
			t.Errorf("%s: changed %v, want the skeleton and %d packs", name, after, c.packs)
		}
	}
}

func TestASkeletonIsSmallAndDoesNotDependOnReads(t *testing.T) {
	t.Parallel()
	files := map[string][]byte{}
	for i := range 1000 {
		files[fmt.Sprint("node_modules/package/", i)] = []byte{1}
	}
	whole, dir := append(testimage.Files(files), "after the end"...), t.TempDir()
	a, errA := splitTo(t, dir+"/a", bytes.NewReader(whole), digest.FromBytes(whole))
	b, errB := splitTo(t, dir+"/b", iotest.OneByteReader(bytes.NewReader(whole)), digest.FromBytes(whole))
	info, err := os.Stat(dir + "/a/" + skeletonName)
	if err := errors.Join(errA, errB, err); err != nil {
		t.Fatal(err)
	}
	if a.Skeleton != b.Skeleton || info.Size() > 200*1000 {
		t.Errorf("got %s of %d bytes, and %s", a.Skeleton, info.Size(), b.Skeleton)
	}
}

func TestSplitRefusesBadLayers(t *testing.T) {
	t.Parallel()
	good, text := layer("a", "content"), bytes.Repeat([]byte("text"), 1000)
	var huge bytes.Buffer
	if err := tar.NewWriter(&huge).WriteHeader(&tar.Header{Name: "a", Size: MaxBytes + 1}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		in     io.Reader
		diffID []byte
		want   error
	}{
		"another layer": {bytes.NewReader(layer("a", "CONTENT")), good, errMismatch},
		"cut short":     {bytes.NewReader(good[:515]), good, errMismatch},
		"no tar file":   {bytes.NewReader(text), text, errNotATar},
		"too large":     {&huge, huge.Bytes(), errTooLarge},
		"interrupted":   {io.MultiReader(bytes.NewReader(good[:515]), iotest.ErrReader(errInterrupted)), good, errInterrupted},
	} {
		if _, err := splitTo(t, t.TempDir()+"/layer", c.in, digest.FromBytes(c.diffID)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestEveryChangeOfASplitLayerIsFound(t *testing.T) {
	t.Parallel()
	img := importSplit(t, "", false, testimage.Files(map[string][]byte{"a": []byte("first"), "b": []byte("second")}))
	dir := img.splitDir(0)
	for name := range digestsIn(t, dir) {
		file := filepath.Join(dir, name)
		intact, err := os.ReadFile(file)
		for i := range intact {
			flipped := slices.Clone(intact)
			flipped[i] ^= 1
			for _, damaged := range [][]byte{flipped, intact[:i]} {
				err = errors.Join(err, os.WriteFile(file, damaged, 0o600))
				if _, inFull := joined(t, dir, &img.split[0]); inFull == nil || join(t.Context(), dir, &img.split[0], trustNone, nil) == nil {
					t.Fatalf("a change at byte %d of %s was accepted", i, name)
				}
			}
		}
		if err := errors.Join(err, os.WriteFile(file, intact, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSplitLayersAreCached(t *testing.T) {
	t.Parallel()
	base, top := layer("base", "b"), layer("top", "t")
	for _, keepTars := range []bool{false, true} {
		cache, pack := t.TempDir(), "/"+packName(0)
		sameFile := func(a, b *Image) bool {
			x, errX := os.Stat(a.splitDir(0) + pack)
			y, errY := os.Stat(b.splitDir(0) + pack)
			return errX == nil && errY == nil && os.SameFile(x, y)
		}
		first, second := importSplit(t, cache, keepTars, base, top, base), importSplit(t, cache, keepTars, base)
		tars, _ := os.ReadDir(cache)
		splits, _ := os.ReadDir(SplitCache(cache))
		if !sameFile(first, second) || len(splits) != 1 || (len(tars) == 1) != keepTars {
			t.Errorf("with tar files %t: the cache has %v and %v", keepTars, tars, splits)
		}
		if err := os.WriteFile(first.splitDir(0)+pack, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if sameFile(first, importSplit(t, cache, keepTars, base)) {
			t.Error("a damaged layer was used")
		}
	}
}

// parseConfig is all that Starling 0.7.0 does with the file.
func TestThePreviousReleaseRefusesASplitImage(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join(importSplit(t, "", false, layer("a", "1")).Dir, ConfigName))
	if err == nil {
		_, err = parseConfig("", text)
	}
	if err == nil || !strings.Contains(err.Error(), "upgrade this agent: the image needs Starling 0.8.0 or later") {
		t.Errorf("got %v", err)
	}
}

func TestASplitImageHasBounds(t *testing.T) {
	t.Parallel()
	d := digest.FromString("")
	for want, layers := range map[string][]splitLayer{
		"has 0 layers":         nil,
		"has 128 layers":       slices.Repeat([]splitLayer{{DiffID: d, Skeleton: d}}, MaxLayers+1),
		"larger than 32 GiB":   slices.Repeat([]splitLayer{{DiffID: d, Skeleton: d, Size: MaxBytes}}, 2),
		"not a SHA-256 digest": {{DiffID: d, Skeleton: "sha256:../x"}},
	} {
		img := &Image{Dir: t.TempDir(), split: layers}
		err := img.writeSplitConfig()
		if err == nil {
			_, err = Open(img.Dir)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzSplit(f *testing.F) {
	f.Add(testimage.Files(map[string][]byte{"a": []byte("1"), "b": nil, strings.Repeat("c", 200): []byte("2")}))
	f.Fuzz(func(t *testing.T, whole []byte) {
		dir := t.TempDir() + "/layer"
		l, err := splitTo(t, dir, bytes.NewReader(whole), digest.FromBytes(whole))
		if errors.Is(err, errNotATar) || errors.Is(err, errTooLarge) {
			return
		}
		if got, joinErr := joined(t, dir, &l); err != nil || joinErr != nil || !bytes.Equal(got, whole) {
			t.Errorf("the layer differs: %v, %v", err, joinErr)
		}
	})
}

// FuzzJoin gives the skeleton the right digest, as the author of an artifact can.
func FuzzJoin(f *testing.F) {
	whole, dir := testimage.Files(map[string][]byte{"a": []byte("1"), "b": []byte("22")}), f.TempDir()+"/layer"
	l, err := splitTo(f, dir, bytes.NewReader(whole), digest.FromBytes(whole))
	skeleton, readErr := os.ReadFile(filepath.Join(dir, skeletonName))
	if err := errors.Join(err, readErr); err != nil {
		f.Fatal(err)
	}
	f.Add(skeleton, []byte("122"), uint16(l.Size))
	f.Fuzz(func(t *testing.T, skeleton, pack []byte, size uint16) {
		l := l
		l.Skeleton, l.Size = digest.FromBytes(skeleton), int64(size)
		if err := errors.Join(os.WriteFile(filepath.Join(dir, skeletonName), skeleton, 0o600), os.WriteFile(filepath.Join(dir, packName(0)), pack, 0o600)); err != nil {
			t.Fatal(err)
		}
		got, inFull := joined(t, dir, &l)
		hollow := join(t.Context(), dir, &l, trustNone, func(j *joiner) error {
			_ = visitHeaders(j, func(*tar.Header) error { return nil }) // a valid skeleton need not describe a tar file
			return nil
		})
		if (inFull == nil) != (hollow == nil) || inFull == nil && len(got) != int(size) {
			t.Errorf("%d of %d bytes: %v; without content: %v", len(got), size, inFull, hollow)
		}
	})
}

func FuzzParseStored(f *testing.F) {
	c := splitConfig{Layers: []splitLayer{{DiffID: digest.FromString(""), Skeleton: digest.FromString("")}}}
	c.OS, c.RootFS.DiffIDs = "linux", []digest.Digest{splitMark}
	text, _ := json.Marshal(c)
	f.Add(text)
	f.Fuzz(func(t *testing.T, text []byte) {
		img, err := parseStored("", text)
		if err == nil && slices.ContainsFunc(img.LayerIDs(), func(id string) bool { return filepath.Base(id) != id || len(id) < 64 }) {
			t.Errorf("got %v", img.LayerIDs())
		}
	})
}
