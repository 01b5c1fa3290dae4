package blobcache

import (
	"context"
	"iter"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StreamSource is a Source that can check some chunks block by block, so that an upload need not hold a whole chunk.
type StreamSource interface {
	Source
	// Stream yields the checked blocks of a chunk, each valid until the next. It returns nil if the chunk must be read
	// as a whole, or is kept compressed.
	Stream(d starling.Digest) iter.Seq2[[]byte, error]
}

// sendBlocks sends a chunk of size bytes. If a block after the first cannot be read, the error ends the stream.
func (r reply) sendBlocks(ctx context.Context, blocks iter.Seq2[[]byte, error], size int) error {
	begun := false
	for block, err := range blocks {
		if !begun {
			if err != nil {
				return r.s.answerUnread(r.conn, r.q, err)
			}
			r.t.resize(size)
			begun, err = true, r.sendHeader(ctx, 0, false, size)
		}
		if err != nil {
			return err
		}
		if err := r.s.writeCapped(ctx, r.conn, r.peer, r.t, block); err != nil {
			return err
		}
	}
	r.s.traffic.count(r.peer, r.q, size)
	return nil
}
