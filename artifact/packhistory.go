package artifact

import (
	"context"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// missingBatchChunks bounds the digests in one call of Incremental.Missing.
const missingBatchChunks = 1024

// Incremental lets a Packing skip the chunks that lie in unchanged files. They are neither read nor passed to the sink,
// and the manifest is identical to that of a full Pack. Packing.Lost omits the extended attributes of unread files.
// All fields are required.
type Incremental struct {
	// History describes the previous Pack. A successful Pack replaces it.
	History *PackHistory
	// Version identifies the content of the regular file with this inode and ctime, in Unix nanoseconds. Files with the
	// same version must have the same content. 0 means unknown. It is called concurrently.
	Version func(inode uint64, ctime int64) uint64
	// Missing returns those of up to 1,024 chunks that the sink needs again.
	Missing func(ctx context.Context, chunks []starling.Digest) ([]starling.Digest, error)
}

// PackHistory records the chunks of a Pack, and where its files were in them. The zero value is empty.
type PackHistory struct {
	chunker string
	offsets map[uint64]int64 // in the concatenated content, by file version
	chunks  []starling.Chunk
	starts  []int64 // the offset of each chunk, followed by the length of the content
}

func newPackHistory(m *starling.Manifest, versions map[string]uint64) PackHistory {
	h := PackHistory{chunker: m.Chunker, offsets: make(map[uint64]int64, len(versions)), chunks: slices.Clone(m.Chunks), starts: []int64{0}}
	var at int64
	for i := range m.Files {
		if v := versions[m.Files[i].Path]; v != 0 {
			h.offsets[v] = at
		}
		at += m.Files[i].Size
	}
	for i, c := range m.Chunks {
		h.starts = append(h.starts, h.starts[i]+int64(c.Size))
	}
	return h
}

// unchangedRange is content that is contiguous in both the previous tree and the current one.
type unchangedRange struct{ previous, current, bytes int64 }

// unchanged returns the unchanged ranges of files, and the length of their whole content.
func (h *PackHistory) unchanged(files []starling.File, versions map[string]uint64) (ranges []unchangedRange, total int64) {
	var r unchangedRange
	for i := range files {
		f := &files[i]
		if previous, ok := h.offsets[versions[f.Path]]; ok && f.Size > 0 {
			if r.previous+r.bytes != previous || r.current+r.bytes != total {
				ranges, r = append(ranges, r), unchangedRange{previous: previous, current: total}
			}
			r.bytes += f.Size
		}
		total += f.Size
	}
	return append(ranges, r), total
}

// predict returns, by offset in the content of files, the chunk that results if one starts there.
func (h *PackHistory) predict(files []starling.File, versions map[string]uint64) map[int64]starling.Chunk {
	known := map[int64]starling.Chunk{}
	ranges, total := h.unchanged(files, versions)
	for _, r := range ranges {
		end := r.previous + r.bytes
		for i, _ := slices.BinarySearch(h.starts, r.previous); i < len(h.chunks) && h.starts[i+1] <= end; i++ {
			// A cut also depends on what follows the chunk: one byte, or the end of the content.
			if h.starts[i+1] < end || i == len(h.chunks)-1 && r.current+r.bytes == total {
				known[h.starts[i]-r.previous+r.current] = h.chunks[i]
			}
		}
	}
	return known
}

// skippable returns the predicted chunks that the sink does not need, by offset. m has no chunks yet.
func (inc *Incremental) skippable(ctx context.Context, m *starling.Manifest, versions map[string]uint64) (map[int64]starling.Chunk, error) {
	if inc == nil || inc.History.chunker != m.Chunker {
		return nil, nil
	}
	known := inc.History.predict(m.Files, versions)
	needed := make(map[starling.Digest]bool, len(known))
	for _, c := range known {
		needed[c.Digest] = false
	}
	for batch := range slices.Chunk(slices.Collect(maps.Keys(needed)), missingBatchChunks) {
		missing, err := inc.Missing(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, d := range missing {
			needed[d] = true
		}
	}
	maps.DeleteFunc(known, func(_ int64, c starling.Chunk) bool { return needed[c.Digest] })
	return known, nil
}
