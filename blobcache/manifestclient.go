package blobcache

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/blobcache/internal/manifestcodec"
	"github.com/starlingdeploy/starling/internal/base/rawenvelope"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxManifestBases is how many earlier artifacts a request names.
const maxManifestBases = 3

// ErrPending reports that a node does not have a manifest yet, but is fetching it. It wraps ErrNotFound.
var ErrPending = fmt.Errorf("%w: still being fetched", starling.ErrNotFound)

// ManifestFetch describes a request for a manifest.
type ManifestFetch struct {
	Artifact starling.Digest
	// Bases are artifacts that the manifest may be patched against, the most similar first. Read returns their envelopes.
	Bases []starling.Digest
	Read  func(ctx context.Context, artifact starling.Digest) ([]byte, error)
	// Patcher keeps what arrives, so that its Server passes it on without encoding it again. It may be nil.
	Patcher *Patcher
}

// GetManifest is FetchManifest without bases.
func (c *Client) GetManifest(ctx context.Context, addr string, artifact starling.Digest) ([]byte, error) {
	envelope, _, err := c.FetchManifest(ctx, addr, ManifestFetch{Artifact: artifact})
	return envelope, err
}

// FetchManifest returns the peer's envelope of a manifest, unverified, and the number of bytes that were received for
// it. If a patch cannot be applied, it asks again without bases.
func (c *Client) FetchManifest(ctx context.Context, addr string, f ManifestFetch) (envelope []byte, moved int64, err error) {
	for f.Bases = f.Bases[:min(len(f.Bases), maxManifestBases)]; ; f.Bases = nil {
		var answer []byte
		q := request{op: opGetEncodedManifest, digest: f.Artifact, bases: uint8(len(f.Bases))}
		err = c.exchange(ctx, addr, q, appendDigests(nil, f.Bases), func(r io.Reader, size int) (err error) {
			answer, err = readBody(r, int64(size))
			return err
		})
		if moved += int64(len(answer)); err != nil {
			break
		}
		if envelope, err = f.rebuild(ctx, answer); err == nil || len(f.Bases) == 0 {
			break
		}
	}
	if err != nil {
		return nil, moved, fmt.Errorf("get manifest %s from %s: %w", f.Artifact.Short(), addr, err)
	}
	return envelope, moved, nil
}

// rebuild returns the envelope for an untrusted answer to a gete, which is longer than manifestFormBytes.
func (f ManifestFetch) rebuild(ctx context.Context, answer []byte) ([]byte, error) {
	used, rest := int(answer[0]), answer[manifestFormBytes:]
	headEnd := int64(binary.BigEndian.Uint32(answer[1:]))
	tailEnd := headEnd + int64(binary.BigEndian.Uint32(answer[5:]))
	if used > len(f.Bases) || tailEnd > int64(len(rest)) {
		return nil, fmt.Errorf("%w: invalid header of an encoded manifest", starling.ErrCorrupt)
	}
	encoded := rest[tailEnd:]
	if len(encoded) == 0 {
		return rest, nil
	}
	var base starling.Digest
	if used > 0 {
		base = f.Bases[used-1]
	}
	old, err := readBase(ctx, f.Read, base)
	if err != nil {
		return nil, err
	}
	payload, err := manifestcodec.Decode(encoded, old, f.Artifact)
	if err != nil {
		return nil, err
	}
	if f.Patcher != nil {
		f.Patcher.keepManifest(f.Artifact, base, encoded)
	}
	return rawenvelope.Join(rest[:headEnd], payload, rest[headEnd:tailEnd]), nil
}

// AwaitManifest returns nil as soon as the peer has a manifest. After wait it returns ErrPending or ErrNotFound.
func (c *Client) AwaitManifest(ctx context.Context, addr string, artifact starling.Digest, wait time.Duration) error {
	q := request{op: opHasManifest, digest: artifact, arg: uint32(min(max(wait.Milliseconds(), 0), maxWaitMS))}
	if err := c.exchange(ctx, addr, q, nil, nil); err != nil {
		return fmt.Errorf("ask %s for manifest %s: %w", addr, artifact.Short(), err)
	}
	return nil
}

// HasManifest returns nil if the peer has a manifest, and ErrNotFound if not.
func (c *Client) HasManifest(ctx context.Context, addr string, artifact starling.Digest) error {
	return c.AwaitManifest(ctx, addr, artifact, 0)
}
