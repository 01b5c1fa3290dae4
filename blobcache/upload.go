package blobcache

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/starlingdeploy/starling/delta"
	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// goodPatchRatio is a compression ratio that zstd rarely exceeds. A patch that reaches it is sent without compressing the
// chunk for comparison.
const goodPatchRatio = 4

// upload sends one chunk to several caches: as a patch, as a zstd frame, or uncompressed.
type upload struct {
	client *Client
	digest starling.Digest
	data   []byte
	patch  *Patch // nil if the whole chunk is sent

	once  sync.Once
	frame []byte // see whole
	free  func()

	sent atomic.Int64 // the most bytes sent to any one cache
}

// makePatch sets u.patch if a patch is worthwhile. It ignores errors, because the whole chunk can be sent instead.
func (u *upload) makePatch(ctx context.Context, p *Patcher, older []starling.Digest, read ReadChunk) {
	older = older[:min(len(older), delta.MaxBases)]
	made, err := p.make(ctx, read, u.digest, u.data, older, len(u.data))
	if err != nil || made.data == nil {
		return
	}
	if len(made.data) > len(u.data)/goodPatchRatio {
		if frame := u.whole(); frame != nil && len(frame) <= len(made.data) {
			return
		}
	}
	u.patch = &Patch{Data: made.data, Frame: made.frame, Bases: older}
}

// whole returns the compressed chunk, or nil if compression saves too little. It compresses on first use.
func (u *upload) whole() []byte {
	u.once.Do(func() { u.frame, u.free = compress(u.data) })
	return u.frame
}

func (u *upload) done() {
	if u.free != nil {
		u.free()
	}
}

// put uploads the chunk to one cache.
func (u *upload) put(ctx context.Context, addr string) error {
	if u.patch == nil {
		return u.putWhole(ctx, addr)
	}
	err := u.client.putPatch(ctx, addr, starling.Chunk{Digest: u.digest, Size: len(u.data)}, u.patch)
	switch {
	case err == nil:
		u.count(len(u.patch.Data))
		return nil
	case ctx.Err() != nil, errors.Is(err, starling.ErrUnavailable), errors.Is(err, starling.ErrForbidden), errors.Is(err, ErrFull):
		return err // sending the whole chunk would fail too
	default: // the cache lacks a base chunk, or has a damaged copy
		return u.putWhole(ctx, addr)
	}
}

func (u *upload) putWhole(ctx context.Context, addr string) error {
	frame := u.whole()
	if err := u.client.put(ctx, addr, u.digest, u.data, frame); err != nil {
		return err
	}
	if frame != nil {
		u.count(len(frame))
	} else {
		u.count(len(u.data))
	}
	return nil
}

func (u *upload) count(n int) {
	for old := u.sent.Load(); int64(n) > old && !u.sent.CompareAndSwap(old, int64(n)); old = u.sent.Load() {
	}
}

// putPatch uploads a chunk as a patch. It returns ErrNotFound if the peer lacks a base chunk.
func (c *Client) putPatch(ctx context.Context, addr string, chunk starling.Chunk, p *Patch) error {
	q := request{op: opPutPatch, arg: uint32(len(p.Data)), digest: chunk.Digest, bases: uint8(len(p.Bases))}
	body := make([]byte, 0, q.bodyBytes())
	for _, d := range p.Bases {
		body = append(body, d[:]...)
	}
	form := byte(0)
	if p.Frame {
		form = 1
	}
	body = binary.BigEndian.AppendUint32(append(body, form), uint32(chunk.Size))
	if err := c.exchange(ctx, addr, q, append(body, p.Data...), nil); err != nil {
		return fmt.Errorf("put a patch for chunk %s to %s: %w", chunk.Digest.Short(), addr, err)
	}
	return nil
}

// putPatchBytes bounds the memory for receiving a patch: the patch, its bases, and the chunk both compressed and
// uncompressed.
const putPatchBytes = delta.MaxBaseBytes + 3*starling.MaxChunkBytes

// putPatch handles an opPutPatch request.
func (s *Server) putPatch(ctx context.Context, conn net.Conn, q request) error {
	if err := s.buffers.reserve(ctx, putPatchBytes); err != nil {
		if err := discard(conn, q.bodyBytes()); err != nil {
			return err
		}
		return respondError(conn, err)
	}
	defer s.buffers.unreserve(putPatchBytes)
	head := make([]byte, int(q.bases)*digestBytes+patchFormBytes)
	data := bufpool.Get(int(q.arg))
	defer bufpool.Put(data)
	if _, err := io.ReadFull(conn, head); err != nil {
		return fmt.Errorf("upload of a patch for %s was interrupted: %w", q.digest.Short(), err)
	}
	if _, err := io.ReadFull(conn, *data); err != nil {
		return fmt.Errorf("upload of a patch for %s was interrupted: %w", q.digest.Short(), err)
	}
	p := Patch{Data: *data}
	for ; len(head) > patchFormBytes; head = head[digestBytes:] {
		p.Bases = append(p.Bases, starling.Digest(head))
	}
	p.Frame = head[0] == 1
	size := binary.BigEndian.Uint32(head[1:])
	if size == 0 || size > starling.MaxChunkBytes || head[0] > 1 {
		return s.answerPut(ctx, conn, q, fmt.Errorf("patch for %s: %w: invalid format or size", q.digest.Short(), starling.ErrCorrupt))
	}
	chunk := bufpool.Get(int(size))
	defer bufpool.Put(chunk)
	read := ReadChunk(s.cfg.Source.Chunk).OrElse(s.cfg.ReadBase)
	made, sound, err := s.cfg.Patcher.Apply(ctx, read, starling.Chunk{Digest: q.digest, Size: int(size)}, p, *chunk)
	if err != nil && !sound {
		s.cfg.Logger.Debug("an uploaded patch cannot be used", "digest", q.digest.String(), "error", err)
		if err := s.deadline(ctx, conn, transferTimeout); err != nil {
			return err
		}
		return respond(conn, statusMissing, nil)
	}
	if err == nil {
		err = s.keep(ctx, q.digest, made)
	}
	if err == nil { // reuse the patch for requests with the same bases
		s.cfg.Patcher.Remember(q.digest, p)
	}
	return s.answerPut(ctx, conn, q, err)
}

// keep stores a chunk, compressed as its producer would have sent it. The store verifies the digest.
func (s *Server) keep(ctx context.Context, d starling.Digest, data []byte) error {
	frame, done := compress(data)
	defer done()
	if frame != nil {
		return s.cfg.Store.PutFrame(ctx, d, frame)
	}
	return s.cfg.Store.Put(ctx, d, data)
}
