package blobcache

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/blobcache/internal/manifestcodec"
	"github.com/starlingdeploy/starling/internal/base/rawenvelope"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// manifestKey names the encoding of a manifest against a base, which may be zero. It differs from every patchKey.
func manifestKey(artifact, base starling.Digest) starling.Digest {
	return starling.DigestOf(slices.Concat([]byte{'m'}, artifact[:], base[:]))
}

// encodeManifest returns the encoding of an envelope's payload against a base, which may be zero. The result is read
// only. One encoding runs at a time, which bounds the memory and lets concurrent requests share a result.
func (p *Patcher) encodeManifest(ctx context.Context, read readEnvelope, envelope []byte, artifact, base starling.Digest) ([]byte, error) {
	key := manifestKey(artifact, base)
	if found, ok := p.lookUp(key); ok {
		return found.data, nil
	}
	if err := p.manifestSlot.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer p.manifestSlot.Release(1)
	if found, ok := p.lookUp(key); ok {
		return found.data, nil
	}
	old, err := readBase(ctx, read, base)
	if err != nil {
		return nil, err
	}
	payload, err := payloadOf(envelope, artifact)
	if err != nil {
		return nil, err
	}
	encoded, err := manifestcodec.Encode(payload, old)
	if err == nil {
		p.keepManifest(artifact, base, encoded)
	}
	return encoded, err
}

// keepManifest remembers a correct encoding, unless it would displace most other patches.
func (p *Patcher) keepManifest(artifact, base starling.Digest, encoded []byte) {
	if len(encoded) <= maxPatchesBytes*3/4 {
		p.keep(patch{key: manifestKey(artifact, base), data: encoded})
	}
}

// readBase returns the bytes of a manifest, or nil for the zero digest.
func readBase(ctx context.Context, read readEnvelope, base starling.Digest) ([]byte, error) {
	if base.IsZero() {
		return nil, nil
	}
	envelope, err := read(ctx, base)
	if err != nil {
		return nil, err
	}
	return payloadOf(envelope, base)
}

func payloadOf(envelope []byte, artifact starling.Digest) ([]byte, error) {
	_, text, _ := rawenvelope.Split(envelope)
	payload, ok := rawenvelope.Decode(text)
	if !ok || starling.DigestOf(payload) != artifact {
		return nil, fmt.Errorf("manifest %s: %w: the stored envelope does not match", artifact.Short(), starling.ErrCorrupt)
	}
	return payload, nil
}
