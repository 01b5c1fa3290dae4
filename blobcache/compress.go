package blobcache

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Chunks of programs and scripts are sent and stored as zstd frames, at a third to a half of their size. The producer
// of a chunk compresses it once, caches store the frame, and machines forward it. Digests always refer to the
// uncompressed content.
const (
	minSavedPercent = 3        // a smaller saving is not worth the decompression
	sampleBytes     = 32 << 10 // size of each of the two samples that test whether a chunk is compressible
	minFrameContent = 256      // minimum content size: the library does not report the size of a shorter frame
)

// The process shares one encoder and one decoder, which are initialized on first use.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithEncoderCRC(false), zstd.WithWindowSize(starling.MaxChunkBytes), zstd.WithLowerEncoderMem(true))
		return must(e, err)
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil, zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxFrameContent), zstd.WithDecodeAllCapLimit(true))
		return must(d, err)
	})
)

// maxFrameContent bounds the uncompressed size of a frame, which holds a chunk or a patch.
const maxFrameContent = starling.MaxChunkBytes

func must[T any](v T, err error) T {
	if err != nil { // only invalid options fail, and they are constants
		panic(err)
	}
	return v
}

// compress returns data as a zstd frame, or nil if that saves too little. It detects incompressible data by sampling.
// The caller must call done, which invalidates the frame.
func compress(data []byte) (frame []byte, done func()) {
	if len(data) < minFrameContent || len(data) > 4*sampleBytes && !sampleSaves(data[:sampleBytes]) && !sampleSaves(data[len(data)/2:][:sampleBytes]) {
		return nil, func() {}
	}
	buf := bufpool.Get(max(len(data)/2, 1)) // usually enough; otherwise the encoder allocates
	done = func() { bufpool.Put(buf) }
	if frame = encoder().EncodeAll(data, (*buf)[:0]); !saves(len(frame), len(data)) {
		done()
		return nil, func() {}
	}
	return frame, done
}

func sampleSaves(data []byte) bool {
	buf := bufpool.Get(len(data))
	defer bufpool.Put(buf)
	return saves(len(encoder().EncodeAll(data, (*buf)[:0])), len(data))
}

func saves(frame, content int) bool { return frame <= content*(100-minSavedPercent)/100 }

// decompress decodes an untrusted frame to exactly size bytes, reusing dst if it is large enough. It never decodes more
// than that, and returns ErrCorrupt for any invalid frame.
func decompress(dst, frame []byte, size int) ([]byte, error) {
	if size > maxFrameContent {
		return nil, fmt.Errorf("unpack: %w: %d bytes exceed the maximum chunk size", starling.ErrCorrupt, size)
	}
	if cap(dst) < size {
		dst = make([]byte, 0, size)
	}
	out, err := decoder().DecodeAll(frame, dst[:0:size])
	if err != nil {
		return nil, fmt.Errorf("unpack: %w: %w", starling.ErrCorrupt, err)
	}
	if len(out) != size {
		return nil, fmt.Errorf("unpack: %w: %d bytes, want %d", starling.ErrCorrupt, len(out), size)
	}
	return out, nil
}

// contentBytes returns the uncompressed size from a frame's header. It returns false if the size is absent or exceeds
// that of a chunk. Frames from compress always state it.
func contentBytes(frame []byte) (int, bool) {
	var h zstd.Header
	if err := h.Decode(frame); err != nil || !h.HasFCS || h.FrameContentSize > maxFrameContent {
		return 0, false
	}
	return int(h.FrameContentSize), true
}
