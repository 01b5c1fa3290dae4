package watch_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/watch"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// policy is a bucket that refuses the requests with a prefix.
type policy struct {
	objectstore.Bucket
	denied   atomic.Value
	requests atomic.Int64
}

func (p *policy) refuses(request string) bool {
	p.requests.Add(1)
	prefix, ok := p.denied.Load().(string)
	return ok && strings.HasPrefix(request, prefix)
}

func (p *policy) Get(_ context.Context, key string, _ int, _ []byte) ([]byte, error) {
	if p.refuses("get " + key) {
		return nil, starling.ErrForbidden
	}
	return nil, starling.ErrCorrupt
}

func (p *policy) List(_ context.Context, prefix string, _ objectstore.Depth) ([]string, error) {
	if p.refuses("list " + prefix) {
		return nil, starling.ErrForbidden
	}
	return []string{prefix + ".1"}, nil
}

func TestRefusalsAreFoundAndClearedAtLowCost(t *testing.T) {
	file := testenv.WriteFile(t, "credentials", "first")
	bubble.Test(t, func(t *testing.T) {
		store := new(policy)
		w := &watch.Watch{Bucket: store, Cluster: "c", CredentialsFile: file}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- w.Run(ctx) }()
		defer func() {
			cancel()
			if err := <-done; !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}()
		after := func(d time.Duration, denied string, want error) {
			t.Helper()
			store.denied.Store(denied)
			if time.Sleep(d); !errors.Is(w.Err(), want) {
				t.Fatalf("%s after denying %s: %v", d, denied, w.Err())
			}
		}
		w.SetSample("index")
		after(24*time.Hour+time.Minute+time.Millisecond, "nothing", nil)
		if n := store.requests.Load(); n > 292 {
			t.Errorf("%d requests in an idle day", n)
		}
		for _, denied := range []string{"list", "get index"} {
			after(10*time.Minute, denied, starling.ErrForbidden)
			after(31*time.Second, "nothing", nil)
		}
		if err := os.WriteFile(file, []byte("other"), 0o600); err != nil {
			t.Fatal(err)
		}
		after(time.Second, "list", starling.ErrForbidden)
		after(5*time.Second, "get chunk", nil)
		if _, err := w.Observe(store).Get(ctx, "chunk", 1, nil); !errors.Is(w.Err(), err) {
			t.Errorf("after a refused refill: %v", w.Err())
		}
		after(time.Hour, "get chunk", starling.ErrForbidden)
		after(31*time.Second, "nothing", nil)
	})
}
