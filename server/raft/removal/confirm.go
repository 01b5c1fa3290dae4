package removal

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	confirmTimeout = 10 * time.Second
	confirmPause   = 250 * time.Millisecond
)

// Peers are the other servers of a region.
type Peers struct {
	// Addrs returns their addresses.
	Addrs func() ([]string, error)
	// Removed returns the IDs that one of them lists as removed, and whether it answered in time.
	Removed func(ctx context.Context, addr string) (ids []string, ok bool)
}

// Confirm copies the removals that happened while this server was down. It returns when a majority of the servers,
// counting this one, has answered, or after confirmTimeout: a server that is alone must still work.
func (l *List) Confirm(ctx context.Context, peers Peers) error {
	asking, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	for {
		majority, err := l.copyFrom(asking, peers)
		if majority || retry.Sleep(asking, confirmPause) != nil {
			l.confirmed.Store(ctx.Err() == nil)
			return err
		}
	}
}

// copyFrom asks all peers once.
func (l *List) copyFrom(ctx context.Context, peers Peers) (majority bool, err error) {
	addrs, err := peers.Addrs()
	if err != nil {
		return false, err
	}
	answers := make(chan []string, len(addrs))
	var calls sync.WaitGroup
	for _, addr := range addrs {
		calls.Go(func() {
			if ids, ok := peers.Removed(ctx, addr); ok {
				answers <- ids
			}
		})
	}
	calls.Wait()
	close(answers)
	majority = 2*(len(answers)+1) > len(addrs)+1
	for ids := range answers {
		err = errors.Join(err, l.Add(ids...))
	}
	return majority, err
}

// CheckConfirmed returns ErrUnavailable until Confirm has returned, and if this server was removed.
func (l *List) CheckConfirmed() error {
	switch {
	case !l.confirmed.Load():
		return fmt.Errorf("the server has just started and is waiting for its peers: %w", starling.ErrUnavailable)
	case l.Check() != nil:
		return fmt.Errorf("the server was removed: %w", starling.ErrUnavailable)
	}
	return nil
}
