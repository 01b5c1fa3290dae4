package artifact

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"slices"

	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// blockBytes is the unit in which StreamChunk reads and checks.
const blockBytes = 128 << 10

// blockSums holds the CRC-32C of each block of a chunk.
type blockSums []uint32

func sumsOf(chunk []byte) blockSums {
	sums := make(blockSums, 0, (len(chunk)+blockBytes-1)/blockBytes)
	for block := range slices.Chunk(chunk, blockBytes) {
		sums = append(sums, sumOf(block))
	}
	return sums
}

func sumOf(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// StreamChunk is ReadChunk in consecutive blocks. Each is checked before it is yielded, and is valid until the next.
// It returns nil unless this process wrote chunk i and the tree is unfinished: other chunks must be checked as a whole.
func (t *Tree) StreamChunk(i int) iter.Seq2[[]byte, error] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i < 0 || i >= len(t.sums) || !t.fresh.get(i) {
		return nil
	}
	sums, size := t.sums[i], t.manifest.Chunks[i].Size
	return func(yield func([]byte, error) bool) {
		buf := bufpool.Get(min(size, blockBytes))
		defer bufpool.Put(buf)
		extents := t.layout.Extents(nil, i)
		for n, sum := range sums {
			block := (*buf)[:min(blockBytes, size-n*blockBytes)]
			var err error
			if extents, err = t.readBlock(extents, block); err != nil || sumOf(block) != sum {
				yield(nil, t.readFailure(i, err))
				return
			}
			if !yield(block, nil) {
				return
			}
		}
	}
}

// readBlock fills block from the start of extents, which it modifies, and returns the unread rest.
func (t *Tree) readBlock(extents []starling.Extent, block []byte) ([]starling.Extent, error) {
	for len(block) > 0 {
		e := &extents[0]
		n := min(e.Length, int64(len(block)))
		if err := t.readExtent(*e, block[:n]); err != nil {
			return nil, err
		}
		block, e.Offset, e.Length = block[n:], e.Offset+n, e.Length-n
		if e.Length == 0 {
			extents = extents[1:]
		}
	}
	return extents, nil
}

// readFailure returns the error for a failed read of chunk i, and forgets the chunk if it is damaged. A nil err means
// that the content was wrong.
func (t *Tree) readFailure(i int, err error) error {
	if err == nil || errors.Is(err, io.EOF) || t.Finished() && isDamage(err) {
		t.forget(i)
		err = starling.ErrCorrupt
		if t.Finished() {
			err = errors.Join(err, t.doubt(i))
		}
	}
	return fmt.Errorf("read chunk %d of %s: %w", i, t.artifact.Short(), err)
}
