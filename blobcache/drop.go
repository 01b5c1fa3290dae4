package blobcache

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxPromise is the longest that an upload may take from being told that a cache has a chunk to the record of its artifact.
const MaxPromise = time.Hour

// errKept says that not all was dropped.
var errKept = errors.New("some blobs are pinned or needed by an upload")

// Drop deletes chunks and envelopes from all caches. What is pinned stays, as does what an uploader has sent or
// asked about within idle, MaxPromise at most: then it fails, as it does while a cache is away, and may be repeated.
func (r *Region) Drop(ctx context.Context, ds []starling.Digest, idle time.Duration) error {
	c, err := r.caches()
	if err != nil {
		return err
	}
	errs := map[string]error{}
	for _, n := range r.members() {
		if n.Has(starling.RoleCache) && !n.Alive {
			errs[n.Name] = errors.New("it is presumed dead")
		}
	}
	if len(errs) < r.replicas { // else the caller may have missed a manifest that shares these chunks
		for _, name := range c.Names {
			if err := r.client.drop(ctx, c.Addrs[name], ds, idle); err != nil {
				errs[name] = err
			}
		}
	}
	if len(errs) > 0 {
		return fmt.Errorf("drop from the caches: %w", joinErrors(errs))
	}
	return nil
}

func (c *Client) drop(ctx context.Context, addr string, ds []starling.Digest, idle time.Duration) (failed error) {
	for part := range slices.Chunk(ds, maxHasDigests) {
		body := binary.BigEndian.AppendUint32(nil, uint32(max(0, min(idle, MaxPromise)).Milliseconds()))
		for _, d := range part {
			body = append(body, d[:]...)
		}
		failed = cmp.Or(c.exchange(ctx, addr, request{op: opDrop, arg: uint32(len(part))}, body, nil), failed)
	}
	return failed
}

func (s *Server) drop(conn net.Conn, q request) error {
	body, err := readBody(conn, q.bodyBytes())
	if err != nil {
		return err
	}
	var refused error
	since := time.Now().Add(-time.Duration(binary.BigEndian.Uint32(body)) * time.Millisecond)
	for d := range slices.Chunk(body[idleBytes:], digestBytes) {
		refused = cmp.Or(s.cfg.Store.Drop(starling.Digest(d), since), refused)
	}
	if refused != nil {
		return respondError(conn, refused)
	}
	return respond(conn, statusOK, nil)
}

// promise notes that a peer, if it is one that uploads artifacts, may count on a blob.
func (s *Server) promise(peer starling.Identity, d starling.Digest) {
	if s.cfg.Store != nil && (peer.Has(starling.RoleWorker) || peer.Has(starling.RoleServer)) {
		s.cfg.Store.Promise(d)
	}
}

// Promise implements Store.
func (s *DiskStore) Promise(d starling.Digest) { s.index.promise(d) }

// Promise implements Store.
func (s *MemStore) Promise(d starling.Digest) { s.index.promise(d) }

// Drop implements Store.
func (s *DiskStore) Drop(d starling.Digest, since time.Time) error {
	s.placing.Lock()
	defer s.placing.Unlock()
	victims, kept := s.index.giveUp(d, since)
	for _, v := range victims {
		if err := os.Remove(s.path(v)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return kept
}

// Drop implements Store.
func (s *MemStore) Drop(d starling.Digest, since time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	victims, kept := s.index.giveUp(d, since)
	for _, v := range victims {
		delete(s.data, v.key)
	}
	return kept
}

func (x *index) promise(d starling.Digest) {
	for _, k := range []key{{d, false}, {d, true}} {
		x.note(k, func(b *blob) { b.promised = time.Now() })
	}
}

// giveUp forgets the chunk and the envelope of a digest, which the caller deletes.
func (x *index) giveUp(d starling.Digest, since time.Time) (victims []blob, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, k := range []key{{d, false}, {d, true}} {
		switch b := x.blobs[k]; {
		case b == nil:
		case x.pinned[k] > 0 || b.promised.After(since):
			err = errKept
		default:
			x.drop(b)
			victims = append(victims, *b)
		}
	}
	return victims, err
}
