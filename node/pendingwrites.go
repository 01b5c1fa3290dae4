package node

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

const rewriteEvery = 2 * time.Second

// pendingWrites repeats failed writes of state files, so that they are current once a full disk has space again.
// It keeps only the newest write of each file. The zero value is ready for use.
type pendingWrites struct {
	mu     sync.Mutex
	failed map[string]func() error
}

// write calls save and returns its error. After an error, run repeats it.
func (w *pendingWrites) write(file string, save func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.failed, file)
	err := save()
	if err != nil {
		if w.failed == nil {
			w.failed = map[string]func() error{}
		}
		w.failed[file] = save
	}
	return err
}

func (w *pendingWrites) run(ctx context.Context) {
	for retry.Sleep(ctx, rewriteEvery) == nil {
		w.mu.Lock()
		maps.DeleteFunc(w.failed, func(_ string, save func() error) bool { return save() == nil }) // write has reported the error
		w.mu.Unlock()
	}
}
