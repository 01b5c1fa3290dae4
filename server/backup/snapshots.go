package backup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// saveSnapshot stores a state that needs the given artifacts.
func (w *writer) saveSnapshot(ctx context.Context, wants []want, secret []byte, write func(io.Writer) error) error {
	if err := w.checkStillThere(ctx); err != nil {
		return err
	}
	// The sequence number is reserved first, so that no other attempt writes pins under the same key.
	if err := w.advance(ctx, w.fence.Garbage); err != nil {
		return err
	}
	s := layout.Snapshot{Dir: w.dir, Sequence: w.fence.Sequence, UnixTime: w.now().Unix(), KeyID: layout.KeyID(secret)}
	pins := make([]layout.Ref, len(wants))
	for i, x := range wants {
		pins[i] = layout.Ref{Kind: layout.Index, Digest: x.digest}
	}
	if err := layout.PutList(ctx, w.Bucket, s.PinsKey(), pins); err != nil {
		return err
	}
	if err := w.advance(ctx, w.fence.Garbage); err != nil {
		return err
	}
	err := s.Put(ctx, w.Bucket, secret, write)
	w.snapshots[s] = &snapshot{written: err == nil, pins: intern(pins)}
	return err
}

// checkStillThere detects an emptied or replaced bucket with one request.
func (w *writer) checkStillThere(ctx context.Context) error {
	last, ok := w.lastSnapshot()
	if !ok || w.snapshots[last].pins == nil {
		return nil
	}
	_, err := layout.GetList(ctx, w.Bucket, last.PinsKey())
	if errors.Is(err, starling.ErrNotFound) || errors.Is(err, starling.ErrCorrupt) {
		return fmt.Errorf("%w; %w", err, errReopen)
	}
	return err
}

// expireSnapshots needs no fence: a snapshot that has expired for one writer has for all later ones.
func (w *writer) expireSnapshots(ctx context.Context) error {
	for _, s := range w.expired(w.SnapshotsKept) {
		for _, key := range []string{s.Key(), s.PinsKey()} {
			if err := w.Bucket.Delete(ctx, key); err != nil {
				return err
			}
		}
		delete(w.snapshots, s)
	}
	return nil
}
