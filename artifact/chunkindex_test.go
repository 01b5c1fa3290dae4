package artifact

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"testing/iotest"
)

func newIndex(t *testing.T) *ChunkIndex {
	t.Helper()
	x, err := NewChunkIndex()
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestIndexedPackEqualsFullPack(t *testing.T) {
	x, dir := newIndex(t), t.TempDir()
	check := func(what string, data []byte) (firstCut int) {
		write(t, dir, "a", data, 0o644)
		want, _, _ := pack(t, dir)
		got, err := (&Packing{Index: x}).Pack(t.Context(), openRoot(t, dir), func(p Piece) error {
			if !bytes.HasPrefix(data[p.Offset:], p.Data) {
				t.Errorf("%s: chunk %d has the wrong content", what, p.Index)
			}
			return nil
		})
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: got %v, %v; a full Pack gives %v", what, got, err, want)
		}
		return got.Chunks[0].Size
	}
	for _, data := range [][]byte{noiseBytes(t, 1, 3<<20), make([]byte, MaxChunkBytes+100)} {
		cut := check("first", data)
		known, err := x.recognize(&scanBuffer{src: iotest.HalfReader(bytes.NewReader(data)), buf: make([]byte, MaxChunkBytes)})
		if err != nil || known.Size != cut {
			t.Fatalf("recognized %d of %d bytes: %v", known.Size, cut, err)
		}
		check("shifted", slices.Concat([]byte{1}, data))
		for _, at := range []int{indexPrefixBytes, cut - 1, cut, cut + 1} {
			check("truncated", data[:at])
			check("restored", data)
			data[at] ^= 1
			check("changed", data)
			data[at] ^= 1
		}
	}
}

func TestChunkIndexIsBoundedAndKeyed(t *testing.T) {
	x := newIndex(t)
	for key := range uint64(3 * indexGenerationChunks) {
		x.put(key, indexEntry{})
	}
	if _, ok := x.get(indexGenerationChunks); !ok || len(x.current)+len(x.previous) > 2*indexGenerationChunks {
		t.Errorf("%d and %d entries; a recent one is present: %v", len(x.current), len(x.previous), ok)
	}
	if x.tag([]byte("a")) == newIndex(t).tag([]byte("a")) {
		t.Error("two indexes have the same key")
	}
}
