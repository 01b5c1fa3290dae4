package inflight

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestWindowFollowsTheLink(t *testing.T) {
	for name, c := range map[string]struct {
		rtt        time.Duration
		mbit       float64
		maxRunning int
	}{
		"near":     {time.Millisecond, 1000, 13},
		"far":      {300 * time.Millisecond, 1000, 48},
		"far slow": {300 * time.Millisecond, 5, 16},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const requests, size = 1000, 1 << 20
				transmit := time.Duration(size * 8 / c.mbit * float64(time.Microsecond))
				link := make(chan struct{}, 1)
				var mu sync.Mutex
				var running, peak int
				count := func(n int) {
					mu.Lock()
					defer mu.Unlock()
					running += n
					peak = max(peak, running)
				}
				g, start := New(t.Context()), time.Now()
				g.ObserveRTT(c.rtt)
				var err error
				for i := 0; i < requests && err == nil; i++ {
					err = g.Go(size, func(context.Context) error {
						count(1)
						defer count(-1)
						link <- struct{}{}
						time.Sleep(transmit)
						<-link
						time.Sleep(c.rtt)
						return nil
					})
				}
				if err := g.Wait(err); err != nil {
					t.Fatal(err)
				}
				if share := float64(requests*transmit) / float64(time.Since(start)); share < 0.9 || peak > c.maxRunning {
					t.Errorf("used %.2f of the link with %d requests, want 0.9 with at most %d", share, peak, c.maxRunning)
				}
			})
		})
	}
}

func TestFirstErrorCancelsTheRest(t *testing.T) {
	broken := errors.New("broken")
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	g := New(t.Context())
	err := g.Go(1, func(context.Context) error { return broken })
	for err == nil {
		err = g.Go(1, hang)
	}
	if waited := g.Wait(nil); !errors.Is(err, broken) || !errors.Is(waited, broken) {
		t.Errorf("after a request failed: Go returned %v, Wait %v", err, waited)
	}

	g = New(t.Context())
	if err := g.Go(1, hang); err != nil {
		t.Fatal(err)
	}
	if err := g.Wait(broken); !errors.Is(err, broken) {
		t.Errorf("after the producer failed: Wait returned %v", err)
	}
}
