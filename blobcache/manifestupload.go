package blobcache

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/blobcache/internal/manifestcodec"
	"github.com/starlingdeploy/starling/internal/base/rawenvelope"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// minEncodedEnvelopeBytes is the size from which encoding an upload is worth its CPU time.
const minEncodedEnvelopeBytes = 8 << 10

// UploadManifest is PutManifest, but sends a patch against base, the bytes of an earlier manifest. If base is nil or a
// cache lacks it, the manifest is only compressed.
func (r *Region) UploadManifest(ctx context.Context, artifact starling.Digest, envelope, base []byte) error {
	if err := checkEnvelope(artifact, envelope); err != nil {
		return err
	}
	head, text, tail := rawenvelope.Split(envelope)
	payload, ok := rawenvelope.Decode(text)
	if !ok || len(envelope) < minEncodedEnvelopeBytes {
		return r.PutManifest(ctx, artifact, envelope)
	}
	u := manifestUpload{client: r.client, artifact: artifact, head: head, payload: payload, tail: tail}
	patched, compressed := u.sender(base), u.sender(nil)
	err := r.spread(ctx, artifact, func(ctx context.Context, addr string) error {
		if err := patched(ctx, addr); !errors.Is(err, starling.ErrNotFound) {
			return err
		}
		return compressed(ctx, addr)
	})
	if err != nil {
		return fmt.Errorf("put manifest %s into the region: %w", artifact.Short(), err)
	}
	return nil
}

// manifestUpload is an envelope to be uploaded, split around its payload.
type manifestUpload struct {
	client              *Client
	artifact            starling.Digest
	head, payload, tail []byte
}

// sender returns a function that sends a pute against base, which may be nil. It encodes on first use.
func (u *manifestUpload) sender(base []byte) func(ctx context.Context, addr string) error {
	var digests []byte
	if len(base) > 0 {
		d := starling.DigestOf(base)
		digests = d[:]
	}
	bases := len(digests) / digestBytes
	encode := sync.OnceValues(func() ([]byte, error) {
		encoded, err := manifestcodec.Encode(u.payload, base)
		return slices.Concat(digests, manifestAnswer(bases, u.head, u.tail, encoded)), err
	})
	return func(ctx context.Context, addr string) error {
		body, err := encode()
		if err != nil {
			return err
		}
		q := request{op: opPutEncodedManifest, arg: uint32(len(body) - len(digests)), digest: u.artifact, bases: uint8(bases)}
		return u.client.exchange(ctx, addr, q, body, nil)
	}
}

// decodeEnvelope returns the unverified envelope in the body of a pute. One is decoded at a time, which bounds the memory.
func (s *Server) decodeEnvelope(ctx context.Context, q request, body []byte) ([]byte, error) {
	f := ManifestFetch{Artifact: q.digest, Read: s.cfg.Source.Manifest, Patcher: s.cfg.Patcher}
	for range q.bases {
		f.Bases, body = append(f.Bases, starling.Digest(body)), body[digestBytes:]
	}
	if len(body) <= manifestFormBytes {
		return nil, fmt.Errorf("%w: the encoded manifest is truncated", starling.ErrCorrupt)
	}
	if err := s.cfg.Patcher.manifestSlot.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.cfg.Patcher.manifestSlot.Release(1)
	envelope, err := f.rebuild(ctx, body)
	if err != nil && q.bases > 0 { // the base may be missing or damaged, so the sender must try without it
		return nil, fmt.Errorf("%w: the manifest's patch cannot be applied: %s", starling.ErrNotFound, err.Error())
	}
	return envelope, err
}
