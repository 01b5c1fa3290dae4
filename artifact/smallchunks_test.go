package artifact

import (
	"bytes"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func packSmall(t *testing.T, data []byte) *starling.Manifest {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "a", data, 0o644)
	var store kept
	m, err := (&Packing{SmallChunks: true}).Pack(t.Context(), openRoot(t, dir), store.sink)
	if err != nil {
		t.Fatal(err)
	}
	var joined []byte
	for _, c := range m.Chunks {
		joined = append(joined, store.chunks[c.Digest]...)
	}
	if !bytes.Equal(joined, data) {
		t.Fatal("the chunks differ from the content")
	}
	return m
}

func TestSmallChunksSurviveAnInsertion(t *testing.T) {
	data := noiseBytes(t, 1, 8<<20)
	before := packSmall(t, data)
	// Other cuts would cost every fleet a transfer.
	if n, first := len(before.Chunks), before.Chunks[0].Size; n != 59 || first != 121209 {
		t.Errorf("%d chunks, the first of %d bytes", n, first)
	}
	for _, inserted := range []int{1, 1000, 20_000} {
		after := packSmall(t, slices.Concat(noiseBytes(t, 2, inserted), data))
		changed := slices.DeleteFunc(after.Chunks, func(c starling.Chunk) bool { return slices.Contains(before.Chunks, c) })
		if len(changed) > 8 { // one standard chunk
			t.Errorf("%d inserted bytes changed %d chunks", inserted, len(changed))
		}
	}
}

func TestSmallChunksApplyOnlyToSmallTrees(t *testing.T) {
	for size, want := range map[int]int{128 << 20: 256 << 10, 128<<20 + 1: MaxChunkBytes} {
		if got := packSmall(t, make([]byte, size)).Chunks[0].Size; got != want {
			t.Errorf("%d zeros start with a chunk of %d bytes, want %d", size, got, want)
		}
	}
}

func TestHistoryOfAnotherChunkerIsIgnored(t *testing.T) {
	v, data := newVersionedTree(t), noiseBytes(t, 1, 3<<20)
	v.write("a", data)
	small, err := (&Packing{SmallChunks: true}).Pack(t.Context(), openRoot(t, v.dir), v.store.sink)
	if err != nil {
		t.Fatal(err)
	}
	v.history = newPackHistory(small, map[string]uint64{"a": v.writes})
	v.check()
}
