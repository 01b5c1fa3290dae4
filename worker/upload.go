package worker

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/builds/inflight"
	"github.com/starlingdeploy/starling/internal/builds/patchbase"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// uploadError says that the caches failed, not the build.
type uploadError struct {
	what string
	err  error
}

func (e *uploadError) Error() string {
	return fmt.Sprintf("the blob caches did not %s: %v", e.what, e.err)
}

func (e *uploadError) Unwrap() error { return e.err }

// uploader brings chunks to the caches, only those that they lack. Pieces gather in a
// window; who fills it asks the caches about it and starts the uploads, while others fill the
// next. Memory: one window for each caller of add, the one being filled, the running uploads, and what older holds.
type uploader struct {
	ctx   context.Context // of the build
	blobs Blobs
	span  time.Duration      // to retry one call
	draft *draft             // learns what the caches hold
	older *patchbase.Release // what the chunks may be made of
	pace  patchbase.Pace
	log   *slog.Logger
	logf  func(format string, args ...any)    // of the build; optional
	keep  func(p *artifact.Piece, isNew bool) // gets each piece once the caches hold it; optional

	uploads  *inflight.Group // set by pack
	newBytes atomic.Int64    // uploaded

	mu    sync.Mutex
	seen  map[starling.Digest]struct{}
	gap   []pooledPiece // the window being filled
	bytes int
}

// pooledPiece is a piece whose data is in buf, from bufpool.
type pooledPiece struct {
	artifact.Piece
	buf *[]byte
}

// release frees a piece that the caches hold.
func (u *uploader) release(p *pooledPiece, isNew bool) {
	if u.keep != nil {
		u.keep(&p.Piece, isNew)
	}
	bufpool.Put(p.buf)
}

// pack packs the tree below root and returns when the caches hold all of its chunks.
func (u *uploader) pack(packing *artifact.Packing, root *os.Root) (*starling.Manifest, error) {
	u.uploads = inflight.New(u.ctx)
	m, err := packing.Pack(u.ctx, root, u.add)
	if err == nil {
		err = u.flush()
	}
	return m, u.uploads.Wait(err)
}

// add takes a piece, whose data it copies. It is a sink for artifact.Pack.
func (u *uploader) add(p artifact.Piece) error {
	u.mu.Lock()
	if _, ok := u.seen[p.Digest]; ok {
		u.mu.Unlock()
		return nil
	}
	u.seen[p.Digest] = struct{}{}
	buf := bufpool.Get(len(p.Data))
	p.Data = append((*buf)[:0], p.Data...)
	u.gap = append(u.gap, pooledPiece{p, buf})
	u.bytes += len(p.Data)
	if len(u.gap) < windowPieces && u.bytes < windowBytes {
		u.mu.Unlock()
		return nil
	}
	full := u.take()
	u.mu.Unlock()
	return u.send(full)
}

// flush sends the last window.
func (u *uploader) flush() error {
	u.mu.Lock()
	last := u.take()
	u.mu.Unlock()
	return u.send(last)
}

func (u *uploader) take() []pooledPiece {
	w := u.gap
	u.gap, u.bytes = nil, 0
	return w
}

func (u *uploader) send(window []pooledPiece) error {
	if len(window) == 0 {
		return nil
	}
	ask := make([]starling.Digest, len(window))
	for i := range window {
		ask[i] = window[i].Digest
	}
	start := time.Now()
	missing, err := u.missing(u.ctx, ask)
	if err != nil {
		return err
	}
	u.uploads.ObserveRTT(time.Since(start))
	lacks := make(map[starling.Digest]bool, len(missing))
	for _, d := range missing {
		lacks[d] = true
	}
	var held []starling.Chunk
	for _, p := range window {
		chunk := starling.Chunk{Digest: p.Digest, Size: len(p.Data)}
		if !lacks[p.Digest] {
			held = append(held, chunk)
			u.release(&p, false)
			continue
		}
		err := u.uploads.Go(chunk.Size, func(ctx context.Context) error {
			err := u.upload(ctx, &p.Piece)
			if err == nil {
				u.list(ctx, chunk)
				u.release(&p, true)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if len(held) > 0 {
		u.list(u.ctx, held...)
	}
	return nil
}

// missing returns those of the chunks that the caches lack.
func (u *uploader) missing(ctx context.Context, chunks []starling.Digest) (missing []starling.Digest, err error) {
	err = u.call(ctx, "report which chunks they have", func(ctx context.Context) (err error) {
		missing, err = u.blobs.Missing(ctx, chunks)
		return err
	})
	return missing, err
}

// list adds chunks that the caches hold to the draft.
func (u *uploader) list(ctx context.Context, chunks ...starling.Chunk) {
	if err := u.draft.add(ctx, chunks); err != nil && ctx.Err() == nil {
		u.log.Debug("other regions cannot be told ahead what is uploaded", "err", err)
	}
}

// upload brings one chunk to the caches, which lack it.
func (u *uploader) upload(ctx context.Context, p *artifact.Piece) error {
	like := u.older.Like(p)
	if len(like) > 0 && !u.pace.Patches(time.Now()) {
		like = nil
	}
	return u.call(ctx, "store a chunk", func(ctx context.Context) error {
		began := time.Now()
		sent, err := u.blobs.Upload(ctx, p.Digest, p.Data, like, u.older.Read)
		if err == nil {
			u.pace.Note(len(like) > 0, len(p.Data), time.Since(began))
			u.newBytes.Add(int64(sent))
		}
		return err
	})
}

// call calls the caches, and waits out their outage.
func (u *uploader) call(ctx context.Context, what string, f func(context.Context) error) error {
	outage := retry.Outage{Span: u.span, Logf: u.logf}
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		if err := outage.Wait(ctx, &uploadError{what, err}, 0); err != nil {
			return preferCause(ctx, err)
		}
	}
}
