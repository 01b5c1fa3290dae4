package blobcache

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/blobcache/internal/manifestcodec"
	"github.com/starlingdeploy/starling/internal/base/rawenvelope"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// hasManifest answers a hasm. At most a quarter of the streams wait, so that the manifest can still be uploaded.
func (s *Server) hasManifest(ctx context.Context, conn net.Conn, q request) error {
	wait := time.Duration(q.arg) * time.Millisecond // less than transferTimeout
	if int(s.manifestWaiters.Add(1)) > s.cfg.MaxStreams/4 {
		wait = 0
	}
	defer s.manifestWaiters.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	switch err := s.cfg.Source.WaitManifest(ctx, q.digest); {
	case err == nil:
		return respond(conn, statusOK, nil)
	case errors.Is(err, ErrPending):
		return respond(conn, statusPending, nil)
	default:
		return respond(conn, statusMissing, nil)
	}
}

// getManifest answers a getm or gete. It reads the envelope each time, because a later build of the same artifact
// replaces the signature and adds attestations.
func (s *Server) getManifest(ctx context.Context, conn net.Conn, peer starling.Identity, q request) error {
	bases := make([]byte, q.bodyBytes())
	if _, err := io.ReadFull(conn, bases); err != nil {
		return err
	}
	// Its size is not known yet; nearly all are smaller than a chunk.
	if err := s.buffers.reserve(ctx, starling.MaxChunkBytes); err != nil {
		return respondError(conn, err)
	}
	defer s.buffers.unreserve(starling.MaxChunkBytes)
	answer, err := s.cfg.Source.Manifest(ctx, q.digest)
	if err != nil {
		return respondError(conn, err)
	}
	if q.op == opGetEncodedManifest {
		answer = s.encodeEnvelope(ctx, answer, q.digest, bases)
	}
	q.artifact = q.digest
	s.traffic.count(peer, q, len(answer))
	return respond(conn, statusOK, answer)
}

// encodeEnvelope returns the answer to a gete, against the first usable base or else none. An envelope that cannot be
// encoded is sent unchanged, for the receiver to judge.
func (s *Server) encodeEnvelope(ctx context.Context, envelope []byte, artifact starling.Digest, bases []byte) []byte {
	head, text, tail := rawenvelope.Split(envelope)
	n := len(bases) / digestBytes
	for i := 0; i <= n && len(text) > 0; i++ {
		used, base := 0, starling.Digest{}
		if i < n {
			used, base = i+1, starling.Digest(bases[i*digestBytes:])
		}
		encoded, err := s.cfg.Patcher.encodeManifest(ctx, s.cfg.Source.Manifest, envelope, artifact, base)
		if err == nil {
			return manifestAnswer(used, head, tail, encoded)
		}
		s.cfg.Logger.Debug("cannot encode a manifest", "artifact", artifact.String(), "base", base.String(), "error", err)
	}
	return manifestAnswer(0, envelope, nil, nil)
}

func manifestAnswer(used int, head, tail, encoded []byte) []byte {
	form := [manifestFormBytes]byte{byte(used)}
	binary.BigEndian.PutUint32(form[1:], uint32(len(head)))
	binary.BigEndian.PutUint32(form[5:], uint32(len(tail)))
	return slices.Concat(form[:], head, tail, encoded)
}

// readEnvelope is Source.Manifest.
type readEnvelope = func(ctx context.Context, artifact starling.Digest) ([]byte, error)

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
