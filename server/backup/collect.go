package backup

import (
	"context"

	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// collecting reports whether a committed garbage list is unfinished.
func (w *writer) collecting() bool { return w.fence.Garbage != 0 }

// collect does one step of garbage collection.
func (w *writer) collect(ctx context.Context, wants []want) error {
	if w.collecting() {
		return w.deleteGarbage(ctx)
	}
	if err := forEach(ctx, w.leftovers, w.Bucket.Delete); err != nil {
		return err
	}
	w.leftovers = nil
	garbage := w.garbage(wants, w.pruneUploads(wants))
	if len(garbage) == 0 {
		return nil
	}
	garbage, tag := garbage[:min(len(garbage), layout.MaxListRefs)], w.random()|1
	if err := layout.PutList(ctx, w.Bucket, w.dir.GarbageKey(tag), garbage); err != nil {
		return err
	}
	if err := w.advance(ctx, tag); err != nil {
		return err
	}
	for _, r := range garbage {
		w.remove(r)
	}
	w.deleting = garbage
	return nil
}

// pruneUploads abandons the uploads that are no longer wanted, and returns the chunks of the others.
func (w *writer) pruneUploads(wants []want) map[starling.Digest]bool {
	kept, chunks := map[starling.Digest]*upload{}, map[starling.Digest]bool{}
	for _, x := range wants {
		if u := w.uploads[x.digest]; u != nil {
			kept[x.digest] = u
			for _, d := range u.parts {
				chunks[d] = true
			}
		}
	}
	w.uploads = kept
	return chunks
}

func (w *writer) deleteGarbage(ctx context.Context) error {
	batch := w.deleting[:min(len(w.deleting), deletionsPerStep)]
	if err := forEach(ctx, batch, func(ctx context.Context, r layout.Ref) error { return w.Bucket.Delete(ctx, w.dir.Key(r)) }); err != nil {
		return err
	}
	if w.deleting = w.deleting[len(batch):]; len(w.deleting) > 0 {
		return nil
	}
	list := w.dir.GarbageKey(w.fence.Garbage)
	if err := w.advance(ctx, 0); err != nil {
		return err
	}
	w.deleting = nil
	return w.Bucket.Delete(ctx, list)
}
