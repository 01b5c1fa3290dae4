package imageapps

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// request is a client's record of one request.
type request struct {
	id      string
	kept    bool // it used an earlier request's connection
	began   time.Time
	took    time.Duration
	version string
	err     error
}

// load is one client that keeps its connection, and one that connects for each request.
type load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	requests []request
}

func startLoad(t *testing.T, a app, port int) *load {
	ctx, cancel := context.WithCancel(t.Context())
	l := &load{cancel: cancel}
	t.Cleanup(l.running.Wait)
	for keep, pause := range map[bool]time.Duration{true: 30 * time.Millisecond, false: 100 * time.Millisecond} {
		l.running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				c := a.connect(t, port)
				for kept := false; l.send(c, kept) && keep && ctx.Err() == nil; kept = true {
					time.Sleep(pause)
				}
				c.close()
			}
		})
	}
	l.awaitRequests(t)
	return l
}

// send records one request, and reports whether the connection can take another.
func (l *load) send(c client, kept bool) bool {
	r := request{id: rand.Text(), kept: kept, began: time.Now()}
	version, err := c.call(r.id)
	r.version, r.took = strings.TrimSpace(version), time.Since(r.began)
	if !errors.Is(err, errLastAnswer) {
		r.err = err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, r)
	return err == nil
}

// since returns the finished requests that began after a time.
func (l *load) since(after time.Time) []request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.requests), func(r request) bool { return r.began.Before(after) })
}

// awaitRequests waits until some more requests have begun and finished.
func (l *load) awaitRequests(t *testing.T) {
	now := time.Now()
	testenv.Until(t, stepTimeout, "the clients have sent more requests", func() bool { return len(l.since(now)) >= 10 })
}

// stop waits for the requests in progress, and returns all requests.
func (l *load) stop() []request {
	l.cancel()
	l.running.Wait()
	return l.requests
}
