package artifact

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// versionedTree is a directory that is packed incrementally into one store.
type versionedTree struct {
	t        *testing.T
	dir      string
	versions map[uint64]uint64 // by inode
	writes   uint64
	history  PackHistory
	store    kept
}

func newVersionedTree(t *testing.T) *versionedTree {
	return &versionedTree{t: t, dir: t.TempDir(), versions: map[uint64]uint64{}}
}

func (v *versionedTree) write(name string, data []byte) {
	write(v.t, v.dir, name, data, 0o644)
	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(v.dir, name), &st); err != nil {
		v.t.Fatal(err)
	}
	v.writes++
	v.versions[st.Ino] = v.writes
}

// check compares an incremental Pack with a full one, and returns the number of chunks that it read.
func (v *versionedTree) check() (*starling.Manifest, int) {
	v.t.Helper()
	want, _, _ := pack(v.t, v.dir)
	p := Packing{Incremental: &Incremental{
		History: &v.history,
		Version: func(inode uint64, _ int64) uint64 { return v.versions[inode] },
		Missing: func(_ context.Context, ds []starling.Digest) ([]starling.Digest, error) {
			return slices.DeleteFunc(ds, func(d starling.Digest) bool { return v.store.chunks[d] != nil }), nil
		},
	}}
	var read atomic.Int32
	got, err := p.Pack(v.t.Context(), openRoot(v.t, v.dir), func(p Piece) error {
		read.Add(1)
		return v.store.sink(p)
	})
	if err != nil || !reflect.DeepEqual(got, want) {
		v.t.Fatalf("got %v, %v; a full Pack gives %v", got, err, want)
	}
	for i, c := range got.Chunks {
		if v.store.chunks[c.Digest] == nil {
			v.t.Fatalf("the store lacks chunk %d", i)
		}
	}
	return got, int(read.Load())
}

func TestIncrementalPackEqualsFullPack(t *testing.T) {
	testenv.NotInSample(t)
	v, random := newVersionedTree(t), rand.New(rand.NewPCG(1, 2))
	name := func() string { return fmt.Sprint(random.IntN(24)) }
	add := func() {
		most := []int{1, 100, smallFileBytes, 3 << 20, 5 << 20}[random.IntN(5)]
		v.write(name(), noiseBytes(t, byte(v.writes), random.IntN(most)))
	}
	for range 24 {
		add()
	}
	read, total := 0, 0
	for range 40 {
		m, n := v.check()
		read, total = read+n, total+len(m.Chunks)
		var err error
		switch add(); random.IntN(4) {
		case 0:
			err = os.Remove(filepath.Join(v.dir, name()))
		case 1:
			err = os.Rename(filepath.Join(v.dir, name()), filepath.Join(v.dir, name()))
		case 2:
			delete(v.store.chunks, m.Chunks[random.IntN(len(m.Chunks))].Digest)
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
	if 2*read > total {
		t.Errorf("read %d of %d chunks", read, total)
	}
}

func TestIncrementalPackOfAFileThatEndsAtACut(t *testing.T) {
	v, data := newVersionedTree(t), noiseBytes(t, 1, 5<<20)
	v.write("a", data)
	m, _ := v.check()
	cut := m.Chunks[0].Size
	v.write("a", data[:cut])
	for _, next := range [][]byte{data[cut:], {data[cut] + 1}, nil, {data[cut] + 1}, data[cut:], nil} {
		v.write("b", next)
		v.check()
	}
}

func TestIncrementalPackReadsOnlyEvictedChunks(t *testing.T) {
	v := newVersionedTree(t)
	v.write("a", noiseBytes(t, 1, 24<<20))
	m, _ := v.check()
	evicted := 0
	for i := 1; i < len(m.Chunks); i += 2 {
		delete(v.store.chunks, m.Chunks[i].Digest)
		evicted++
	}
	for _, want := range []int{evicted, 0} {
		if _, read := v.check(); read != want {
			t.Errorf("read %d chunks, want %d", read, want)
		}
	}
}
