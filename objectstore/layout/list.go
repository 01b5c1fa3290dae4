package layout

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxListRefs bounds a list.
const MaxListRefs = max(1<<19, starling.MaxChunks+1)

// A list is listMagic, the refs, and the SHA-256 of its key and those bytes. The checksum detects damage. Forgery is
// detected later, by the digests of what the list refers to.
const (
	listMagic    = "starling list 1\n"
	refBytes     = 1 + sha256.Size + 8 // kind, digest, big-endian tag
	maxListBytes = len(listMagic) + MaxListRefs*refBytes + sha256.Size
)

// PutList stores a list.
func PutList(ctx context.Context, b objectstore.Bucket, key string, refs []Ref) error {
	if len(refs) > MaxListRefs {
		return fmt.Errorf("write %s: %d entries exceed the limit of %d", key, len(refs), MaxListRefs)
	}
	data := []byte(listMagic)
	for _, r := range refs {
		data = binary.BigEndian.AppendUint64(append(append(data, byte(r.Kind)), r.Digest[:]...), r.Tag)
	}
	return b.Put(ctx, key, append(data, listChecksum(key, data)...))
}

// GetList reads a list. It returns ErrCorrupt if the list is damaged.
func GetList(ctx context.Context, b objectstore.Bucket, key string) ([]Ref, error) {
	data, err := b.Get(ctx, key, maxListBytes, nil)
	if err != nil {
		return nil, err
	}
	end := max(0, len(data)-sha256.Size)
	body, ok := bytes.CutPrefix(data[:end], []byte(listMagic))
	if !ok || len(body)%refBytes != 0 || !bytes.Equal(data[end:], listChecksum(key, data[:end])) {
		return nil, fmt.Errorf("read %s: %w", key, starling.ErrCorrupt)
	}
	refs := make([]Ref, 0, len(body)/refBytes)
	for r := range slices.Chunk(body, refBytes) {
		refs = append(refs, Ref{Kind(r[0]), starling.Digest(r[1:]), binary.BigEndian.Uint64(r[1+sha256.Size:])})
	}
	return refs, nil
}

func listChecksum(key string, data []byte) []byte {
	sum := sha256.Sum256(slices.Concat([]byte(key), data))
	return sum[:]
}
