package blobcache

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Chunks of programs and scripts travel and rest as zstd frames, of a third to a half of the
// size. Whoever cuts a chunk compresses it, once; caches keep the frame, and machines pass it on.
// Digests are always those of the content.
const (
	minSavedPercent = 3        // a frame that saves less is not worth its unpacking
	sampleBytes     = 32 << 10 // looked at in two places, before all of a chunk is compressed
	leastContent    = 256      // of a frame: the library does not read the length of a shorter one
)

// The encoders and decoders of a process, which make their tables when they are first used.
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

// maxFrameContent is the longest that a frame may hold: a chunk, or a patch that is as long.
const maxFrameContent = starling.MaxChunkBytes

// between holds memory for the other form of a chunk, while that is made or read.
var between pools

func must[T any](v T, err error) T {
	if err != nil { // of options, which are constants
		panic(err)
	}
	return v
}

// compress returns data as a zstd frame, or nil if that saves too little. What is random already, or compressed, is told by
// samples. The frame is gone once done is called, which it must be.
func compress(data []byte) (frame []byte, done func()) {
	if len(data) < leastContent || len(data) > 4*sampleBytes && !sampleSaves(data[:sampleBytes]) && !sampleSaves(data[len(data)/2:][:sampleBytes]) {
		return nil, func() {}
	}
	buf := between.get(max(len(data)/2, 1)) // most take less; for the others the encoder finds more
	done = func() { between.put(buf) }
	if frame = encoder().EncodeAll(data, (*buf)[:0]); !saves(len(frame), len(data)) {
		done()
		return nil, func() {}
	}
	return frame, done
}

func sampleSaves(data []byte) bool {
	buf := between.get(len(data))
	defer between.put(buf)
	return saves(len(encoder().EncodeAll(data, (*buf)[:0])), len(data))
}

func saves(frame, content int) bool { return frame <= content*(100-minSavedPercent)/100 }

// decompress returns what a frame holds, size bytes, in dst's memory if that is long enough. The frame may be
// hostile: whatever is wrong with it is ErrCorrupt, and no more than size bytes are made of it.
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

// contentBytes returns how long the content of a frame is, by its head; false if that does not tell,
// as frames made here do, or tells of more than a chunk.
func contentBytes(frame []byte) (int, bool) {
	var h zstd.Header
	if err := h.Decode(frame); err != nil || !h.HasFCS || h.FrameContentSize > maxFrameContent {
		return 0, false
	}
	return int(h.FrameContentSize), true
}
