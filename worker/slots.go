package worker

import "context"

// SetSlots sets the number of concurrent builds, from 1 to MaxSlots. A surplus slot first finishes the build that it is
// running or has already requested.
func (w *Worker) SetSlots(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slots = n
	w.slotsChanged.Notify()
}

// inUse reports whether a slot may ask for jobs; the channel is closed when that may have changed.
func (w *Worker) inUse(slot int) (bool, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slot < w.slots, w.slotsChanged.Next()
}

// awaitUse waits until a slot may ask for jobs; false: ctx has ended.
func (w *Worker) awaitUse(ctx context.Context, slot int) bool {
	for ctx.Err() == nil {
		used, changed := w.inUse(slot)
		if used {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}
