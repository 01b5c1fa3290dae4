package node

import (
	"context"
	"errors"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/google/renameio/v2"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

const feedFile = "feed.json" // in data_dir: what machines were told last, signed

// savedFeed implements cell.FeedFile.
type savedFeed struct {
	path   string
	writes *pendingWrites
}

func (f savedFeed) Replace(text []byte) error {
	return f.writes.write(feedFile, func() error { return renameio.WriteFile(f.path, text, 0o600) })
}

func (f savedFeed) Append(text []byte) error {
	file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Sync(), file.Close())
}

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
