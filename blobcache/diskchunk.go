package blobcache

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// frameSuffix is the file name suffix of compressed chunks.
const frameSuffix = ".zst"

// size returns the chunk's uncompressed size.
func (b *blob) size() int {
	if b.content > 0 {
		return b.content
	}
	return int(b.bytes)
}

// name returns the chunk's file name.
func (b *blob) name() string {
	if b.content == 0 {
		return b.key.digest.Hex()
	}
	return b.key.digest.Hex() + "." + strconv.Itoa(b.content) + frameSuffix
}

// blobNamed parses a chunk's file name.
func blobNamed(name string) (blob, bool) {
	hex, rest, framed := strings.Cut(name, ".")
	d, ok := digestOfName(hex)
	b := blob{key: key{digest: d}}
	if framed {
		b.content, _ = strconv.Atoi(strings.TrimSuffix(rest, frameSuffix)) // an invalid number fails the name comparison below
	}
	return b, ok && b.content <= maxFrameContent && b.name() == name
}

// Chunk implements Source.
func (s *DiskStore) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	b, ok := s.index.get(key{d, false})
	if !ok || b.content == 0 {
		data, _, err := s.Stored(ctx, d, buf)
		return data, err
	}
	other := bufpool.Get(int(b.bytes))
	defer bufpool.Put(other)
	frame, _, err := s.Stored(ctx, d, *other)
	if err != nil {
		return nil, err
	}
	data, err := decompress(buf, frame, b.content)
	if err != nil {
		return nil, fmt.Errorf("chunk %s: %w", d.Short(), s.lose(b, err))
	}
	return data, nil
}

// Stored implements FrameSource.
func (s *DiskStore) Stored(_ context.Context, d starling.Digest, buf []byte) (data []byte, frame bool, err error) {
	k := key{d, false}
	b, ok := s.index.get(k)
	if !ok {
		return nil, false, fmt.Errorf("chunk %s: %w", d.Short(), starling.ErrNotFound)
	}
	if data, err = s.read(b, buf); err != nil {
		return nil, false, fmt.Errorf("chunk %s: %w", d.Short(), err)
	}
	sum := sumOf(data)
	if b.verified && sum != b.sum || !b.verified && !isChunk(b, data) {
		return nil, false, fmt.Errorf("chunk %s: %w", d.Short(), s.lose(b, errors.New("its content has changed on disk")))
	}
	if !b.verified {
		s.index.note(k, func(b *blob) { b.verified, b.sum = true, sum })
	}
	s.touch(b)
	return data, b.content > 0, nil
}

// isChunk reports whether the file content data matches the digest of b.
func isChunk(b blob, data []byte) bool {
	if b.content == 0 {
		return starling.DigestOf(data) == b.key.digest
	}
	content := bufpool.Get(b.content)
	defer bufpool.Put(content)
	chunk, err := decompress(*content, data, b.content)
	return err == nil && starling.DigestOf(chunk) == b.key.digest
}

func sumOf(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// Put implements Store. It keeps the chunk as a frame, if that is worth it.
func (s *DiskStore) Put(_ context.Context, d starling.Digest, data []byte) error {
	if err := checkChunk(d, data); err != nil {
		return err
	}
	b := blob{key: key{d, false}}
	if held, err := s.has(b.key); held {
		return err
	}
	frame, done := compress(data)
	defer done()
	if frame != nil {
		b.content, data = len(data), frame
	}
	return s.putChunk(b, data)
}

// PutFrame implements Store.
func (s *DiskStore) PutFrame(_ context.Context, d starling.Digest, frame []byte) error {
	size, _ := contentBytes(frame)
	content := bufpool.Get(size)
	defer bufpool.Put(content)
	chunk, err := openFrame(*content, d, frame)
	if err != nil {
		return fmt.Errorf("put: %w", err)
	}
	b := blob{key: key{d, false}, content: len(chunk)}
	if held, err := s.has(b.key); held {
		return err
	}
	return s.putChunk(b, frame)
}

// has reports whether a blob is stored. If so, it makes the blob durable, and returns any error from that.
func (s *DiskStore) has(k key) (held bool, err error) {
	b, held := s.index.get(k)
	if held && !b.durable { // a concurrent Put of the same chunk has not synced it yet
		err = s.settle(k)
	}
	return held, err
}

func (s *DiskStore) putChunk(b blob, data []byte) error {
	if err := s.place(b, data); err != nil {
		return fmt.Errorf("put chunk %s: %w", b.key.digest.Short(), err)
	}
	return nil
}
