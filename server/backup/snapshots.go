package backup

import (
	"context"
	"io"
	"slices"

	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// saveSnapshot stores a state. Unless full is set, it stores only the differences from the last full snapshot if it can.
func (w *writer) saveSnapshot(ctx context.Context, c *capture, secret []byte, full bool) (s layout.Snapshot, _ error) {
	if err := w.checkStillThere(ctx); err != nil {
		return s, err
	}
	if full {
		w.base = nil
	} else {
		w.loadBase(ctx, secret)
	}
	// The sequence number is reserved first, so that no other attempt writes pins under the same key.
	if err := w.advance(ctx, w.fence.Garbage); err != nil {
		return s, err
	}
	s = layout.Snapshot{Dir: w.dir, Sequence: w.fence.Sequence, UnixTime: c.at.Unix(), KeyID: layout.KeyID(secret)}
	write, pinned := c.write, map[starling.Digest]bool{}
	if w.base != nil {
		s.Base, write = w.base.Snapshot.Sequence, w.base.Differences(c.write)
		for _, pin := range w.snapshots[w.base.Snapshot].pins {
			pinned[pin.Value().Digest] = true
		}
	}
	var pins []layout.Ref
	for _, x := range c.wants {
		if !pinned[x.digest] {
			pins = append(pins, layout.Ref{Kind: layout.Index, Digest: x.digest})
		}
	}
	if err := layout.PutList(ctx, w.Bucket, s.PinsKey(), pins); err != nil {
		return s, err
	}
	if err := w.advance(ctx, w.fence.Garbage); err != nil {
		return s, err
	}
	err := s.Put(ctx, w.Bucket, secret, write)
	w.snapshots[s] = &snapshot{written: err == nil, pins: intern(pins)}
	if err == nil && s.Base == 0 && w.Differential {
		w.base, err = layout.NewBase(s, write)
	}
	return s, err
}

// loadBase sets w.base, or clears it if a full snapshot is needed. A new leader reads the base, because a full snapshot
// after each election would displace older ones. Only the last attempt at a full snapshot can be a base: if a later one
// completes, its writer may delete this one.
func (w *writer) loadBase(ctx context.Context, secret []byte) {
	all := w.newestFirst()
	i := slices.IndexFunc(all, func(s layout.Snapshot) bool { return s.Base == 0 })
	if i < 0 || !w.snapshots[all[i]].written || all[i].KeyID != layout.KeyID(secret) {
		w.base = nil
		return
	}
	if w.base != nil && w.base.Snapshot == all[i] {
		return
	}
	var err error
	w.base, err = layout.NewBase(all[i], func(to io.Writer) error {
		content, err := all[i].Get(ctx, w.Bucket, [][]byte{secret})
		if err == nil {
			_, err = io.Copy(to, content)
		}
		return err
	})
	if err != nil {
		w.log.Warn("object store: cannot read the last full snapshot; writing a new one", "err", err)
	}
}

// checkStillThere detects a deleted base, or an emptied or replaced bucket, with one request.
func (w *writer) checkStillThere(ctx context.Context) error {
	keys := w.newestKeys()
	full := keys[max(0, len(keys)-1):]
	_, err := w.expectKeys(ctx, full, full)
	return err
}

// expireSnapshots needs no fence: a snapshot that has expired for one writer has for all later ones.
func (w *writer) expireSnapshots(ctx context.Context) error {
	for _, s := range w.expired(w.SnapshotsKept, w.keysUnsaved()) {
		for _, key := range []string{s.Key(), s.PinsKey()} {
			if err := w.Bucket.Delete(ctx, key); err != nil {
				return err
			}
		}
		delete(w.snapshots, s)
	}
	return nil
}
