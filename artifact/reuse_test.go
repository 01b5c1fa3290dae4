package artifact

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// versions generates successive releases. Its chunks are tiny, so that every relation of files and chunks occurs.
type versions struct {
	*rand.Rand
	files   map[string]starling.File
	content map[string][]byte
	chunks  map[starling.Digest][]byte
}

func newVersions(seed uint64) *versions {
	v := &versions{rand.New(rand.NewPCG(seed, 0)), map[string]starling.File{}, map[string][]byte{}, map[starling.Digest][]byte{}}
	for range []int{10, 200}[seed%2] { // below and above MaxFsyncFiles
		v.add()
	}
	return v
}

func (v *versions) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(v.Uint32())
	}
	return b
}

func (v *versions) remove(name string) {
	maps.DeleteFunc(v.files, func(p string, _ starling.File) bool { return p == name || strings.HasPrefix(p, name+"/") })
}

func (v *versions) add() {
	name := "."
	for range v.IntN(4) {
		name = path.Join(name, []string{"a", "a-b", "c"}[v.IntN(3)])
		if v.files[name].Kind != starling.KindDir {
			v.files[name] = starling.File{Kind: starling.KindDir, Mode: 0o755}
		}
	}
	v.put(path.Join(name, fmt.Sprint("f", v.IntN(30))))
}

func (v *versions) put(name string) {
	v.remove(name)
	switch v.IntN(12) {
	case 0:
		v.files[name] = starling.File{Kind: starling.KindSymlink, Mode: 0o777, Link: fmt.Sprint("f", v.IntN(30))}
	case 1:
		v.files[name] = starling.File{Kind: starling.KindDir, Mode: 0o750}
	default:
		v.files[name], v.content[name] = starling.File{Kind: starling.KindFile, Mode: 0o644}, v.bytes(v.IntN([]int{1, 100, 100, 3000}[v.IntN(4)]))
	}
}

func (v *versions) change() {
	v.add()
	name := slices.Sorted(maps.Keys(v.files))[v.IntN(len(v.files))]
	f, data := v.files[name], v.content[name]
	at := v.IntN(len(data) + 1)
	switch v.IntN(7) {
	case 0:
		v.remove(name)
	case 1:
		v.put(name)
	case 2:
		f.Mode ^= 0o011
		v.files[name] = f
	case 3:
		v.content[name] = data[:bytes.LastIndexByte(data[:at], 0)+1] // at a chunk's end
	case 4:
		v.content[name] = slices.Concat(data[:at], v.bytes(9), data[at:])
	default:
		copy(data[at:], v.bytes(9))
	}
}

func (v *versions) next(t *testing.T) (starling.Digest, *starling.Manifest) {
	for range v.IntN(5) {
		v.change()
	}
	m := &starling.Manifest{Version: 1, Time: 1 + v.Int64N(1e9)}
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(v.files)) {
		f := v.files[name]
		if f.Path = name; f.Kind == starling.KindFile {
			f.Size, all = int64(len(v.content[name])), append(all, v.content[name]...)
		}
		if f.Kind != starling.KindDir || v.IntN(30) > 0 { // directories may be unlisted
			m.Files = append(m.Files, f)
		}
	}
	for chunk := range bytes.SplitAfterSeq(all, []byte{0}) {
		if d := starling.DigestOf(chunk); len(chunk) > 0 {
			m.Chunks, v.chunks[d] = append(m.Chunks, starling.Chunk{Digest: d, Size: len(chunk)}), chunk
		}
	}
	encoded, err := m.Encode()
	must(t, err)
	return starling.DigestOf(encoded), m
}

// tamper does what an app or hook may do to a release. Not every action applies to every entry.
func (v *versions) tamper(t *testing.T, tree *Tree) {
	f := tree.manifest.Files[v.IntN(len(tree.manifest.Files))]
	name, when := filepath.Join(tree.dir.Name(), FilesDir, f.Path), time.Unix(tree.manifest.Time, 0)
	actions := []func() error{
		func() error {
			return errors.Join(os.WriteFile(name, v.bytes(int(f.Size)), 0o644), os.Chtimes(name, when, when))
		},
		func() error { return os.WriteFile(name+".extra", nil, 0o644) },
		func() error { return os.RemoveAll(name) },
		func() error { return os.Lchown(name, 1, 1) },
		func() error { return os.Chmod(name, 0o777) },
		func() error { return unix.Lsetxattr(name, "user.hook", []byte("1"), 0) },
		func() error { return os.Link(name, filepath.Join(tree.dir.Name(), "link")) },
		func() error {
			return errors.Join(os.Rename(name, name+".moved"), os.Symlink(filepath.Base(name)+".moved", name))
		},
		func() error { return writeMapped(name) },
	}
	i := v.IntN(len(actions))
	t.Logf("action %d on %s: %v", i, f.Path, actions[i]())
}

func writeMapped(name string) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Read(make([]byte, 1)); err != nil {
		return err
	}
	b, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	b[0] = bytes.Clone(b)[0] + 1 // read first, so that the write causes no page fault on tmpfs
	return unix.Munmap(b)
}

// described is listing with owners, times, link counts and attributes.
func described(t *testing.T, dir *os.Root) string {
	top := filepath.Join(dir.Name(), FilesDir)
	text := listing(t, top)
	must(t, filepath.WalkDir(top, func(p string, e fs.DirEntry, err error) error {
		var st unix.Stat_t
		err = errors.Join(err, unix.Lstat(p, &st))
		_, noAttribute := unix.Lgetxattr(p, "user.hook", nil)
		text += fmt.Sprintln(p[len(top):], st.Uid, st.Gid, st.Mtim, e.IsDir() || st.Nlink == 1, noAttribute != nil)
		return err
	}))
	return text
}

func (v *versions) complete(ctx context.Context, tree *Tree) error {
	for _, i := range v.Perm(len(tree.manifest.Chunks)) {
		if err := tree.WriteChunk(i, v.chunks[tree.manifest.Chunks[i].Digest]); err != nil {
			return err
		}
	}
	return tree.Finish(ctx)
}

func (v *versions) unpack(t *testing.T, dir *os.Root, d starling.Digest, m *starling.Manifest) *Tree {
	tree, err := CreateTree(dir, d, m)
	must(t, err)
	must(t, v.complete(t.Context(), tree))
	return tree
}

func rootIn(t *testing.T, parent string) *os.Root {
	dir, err := os.MkdirTemp(parent, "")
	must(t, err)
	return openRoot(t, dir)
}

func TestReuseEqualsAFreshUnpack(t *testing.T) {
	testenv.Heavy(t)
	for _, kind := range []string{"ext4", "xfs", "tmpfs"} {
		t.Run(kind, func(t *testing.T) {
			disk, reference := testdisk.New(t, kind), testdisk.New(t, "tmpfs")
			reused, total := 0, 0
			for seed := range uint64(*reuseSeeds) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					v := newVersions(seed)
					d, m := v.next(t)
					old := v.unpack(t, rootIn(t, disk.Dir), d, m)
					for range 4 {
						old = v.update(t, old, rootIn(t, disk.Dir), kind == "xfs" && v.IntN(2) == 0, &reused)
						total += old.Held()
						fresh := v.unpack(t, rootIn(t, reference.Dir), old.artifact, old.manifest)
						closeTree(t, fresh)
						if got, want := described(t, old.dir), described(t, fresh.dir); got != want {
							t.Fatalf("got\n%s\nwant\n%s", got, want)
						}
						if damage, err := old.Check(t.Context(), true); damage != nil || err != nil {
							t.Fatalf("check: %+v, %v", damage, err)
						}
					}
					closeTree(t, old)
				})
			}
			if reused < total/2 {
				t.Errorf("%d of %d chunks were reused", reused, total)
			}
		})
	}
}

var reuseSeeds = flag.Int("reuse.seeds", 12, "sequences of releases for each file system")

// update tampers with a tree, and makes the next version from it.
func (v *versions) update(t *testing.T, old *Tree, dir *os.Root, reflink bool, reused *int) (tree *Tree) {
	for range v.IntN(4) {
		v.tamper(t, old)
	}
	damage, err := old.Check(t.Context(), false)
	if must(t, err); damage != nil && v.IntN(2) == 0 {
		t.Log("mend:", old.Mend(t.Context(), damage, "aside", from(old, v.chunks, new(atomic.Int64))))
	}
	v.tamper(t, old)
	d, m := v.next(t)
	before := described(t, old.dir)
	if reflink {
		tree, err = ReflinkTree(dir, d, m, old)
	}
	if closeTree(t, old); !reflink {
		tree, err = RecycleTree(dir, d, m, old, old.dir)
	}
	if reliable, statErr := fsutil.TracksChanges(dir); statErr == nil && !reliable && errors.Is(err, starling.ErrCorrupt) {
		tree, err = CreateTree(dir, d, m)
	}
	must(t, err)
	*reused += tree.Held()
	must(t, v.complete(t.Context(), tree))
	if reflink && described(t, old.dir) != before {
		t.Fatal("the base was modified")
	}
	must(t, os.RemoveAll(old.dir.Name()))
	return tree
}

func TestAnOpenFileIsNotOverwritten(t *testing.T) {
	src, data := t.TempDir(), noiseBytes(t, 1, 9<<20)
	write(t, src, "large", data, 0o644)
	old, oldDir, chunks := create(t, src)
	fill(t, old, chunks)
	must(t, old.Finish(t.Context()))
	closeTree(t, old)
	open, err := oldDir.Open("files/large")
	must(t, err)
	defer open.Close()
	write(t, src, "large", data[:8<<20], 0o644)
	m, d, _ := pack(t, src)
	if _, err := RecycleTree(openRoot(t, t.TempDir()), d, m, old, oldDir); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("got %v", err)
	}
	if got, err := io.ReadAll(open); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the open file has changed: %v", err)
	}
}
