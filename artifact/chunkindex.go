package artifact

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"hash/maphash"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	indexPrefixBytes      = 16 << 10 // the start of a chunk, by which it is looked up
	indexGenerationChunks = 28_000   // about 33 GB of content, in less than 5 MB
)

// ChunkIndex recognizes chunks that an earlier Packing has read, which is several times faster than cutting and hashing
// them again. The manifest is identical. It remembers up to 56,000 recently seen chunks, and is safe for concurrent use.
//
// Chunks are compared by GMAC (NIST SP 800-38D) with a random key, used as a universal hash. Two different chunks have the
// same tag with a probability below 2^-109, even if an adversary chose them. This holds only while the key and all tags
// stay secret, because the nonce is constant: they must never be stored, logged or sent.
type ChunkIndex struct {
	mac  cipher.AEAD
	seed maphash.Seed

	mu                sync.Mutex
	current, previous map[uint64]indexEntry // by hash of the prefix
}

type indexEntry struct {
	chunk starling.Chunk
	tag   [16]byte // of the decidingBytes
}

// NewChunkIndex returns an empty index with a new key.
func NewChunkIndex() (*ChunkIndex, error) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, fmt.Errorf("chunk index: %w", err)
	}
	mac, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("chunk index: %w", err)
	}
	return &ChunkIndex{mac: mac, seed: maphash.MakeSeed(), current: map[uint64]indexEntry{}}, nil
}

// decidingBytes returns how much content determines a cut: the chunk and, unless it has the maximum size, one more byte.
func decidingBytes(chunkBytes int) int { return min(chunkBytes+1, MaxChunkBytes) }

func (x *ChunkIndex) key(data []byte) uint64 { return maphash.Bytes(x.seed, data[:indexPrefixBytes]) }

func (x *ChunkIndex) tag(data []byte) [16]byte {
	var nonce [12]byte
	return [16]byte(x.mac.Seal(nil, nonce[:], nil, data))
}

// add records a chunk that ended at a cut. buf starts with its decidingBytes.
func (x *ChunkIndex) add(chunk starling.Chunk, buf []byte) {
	if x != nil {
		x.put(x.key(buf), indexEntry{chunk, x.tag(buf[:decidingBytes(chunk.Size)])})
	}
}

func (x *ChunkIndex) put(key uint64, e indexEntry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.current) >= indexGenerationChunks {
		x.previous, x.current = x.current, map[uint64]indexEntry{}
	}
	x.current[key] = e
}

func (x *ChunkIndex) get(key uint64) (e indexEntry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e, ok = x.current[key]; !ok {
		e, ok = x.previous[key]
	}
	return e, ok
}

// recognize returns the chunk with which in starts, or the zero Chunk if it is unknown.
func (x *ChunkIndex) recognize(in *scanBuffer) (starling.Chunk, error) {
	if x == nil {
		return starling.Chunk{}, nil
	}
	if ok, err := in.fill(indexPrefixBytes); !ok {
		return starling.Chunk{}, err
	}
	key := x.key(in.buf)
	e, ok := x.get(key)
	if !ok {
		return starling.Chunk{}, nil
	}
	n := decidingBytes(e.chunk.Size)
	if ok, err := in.fill(n); !ok {
		return starling.Chunk{}, err
	}
	if tag := x.tag(in.buf[:n]); subtle.ConstantTimeCompare(tag[:], e.tag[:]) != 1 {
		return starling.Chunk{}, nil
	}
	x.put(key, e)
	return e.chunk, nil
}
