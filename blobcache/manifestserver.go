package blobcache

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"time"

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
