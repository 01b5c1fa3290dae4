package blobcache

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// twoFetches asks a server with an uplink of 10 Mbit/s for two chunks, the second 100 ms after the first.
// It returns when each ended, and the error of the second.
func twoFetches(t *testing.T, isCache bool, role starling.Role, second starling.Digest) (ends [2]time.Duration, err error) {
	t.Helper()
	n := newNetwork(t, false)
	store, _ := startServer(n, func(c *ServerConfig) {
		if c.Upload = NewLimit(1_250_000); !isCache {
			c.Store = nil
		}
	})
	c := n.client(identity("eu", "caller", role))
	c.Role = role
	var errs [2]error
	var wg sync.WaitGroup
	began := time.Now()
	for i, artifact := range []starling.Digest{bulkA, second} {
		d, data := chunkOf(t, i, 1<<20)
		if err := store.Put(context.Background(), d, data); err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			progress := &Progress{}
			_, errs[i] = c.Fetch(context.Background(), "cache", Fetch{Digest: d, Artifact: artifact, Progress: progress}, nil)
			if ends[i] = time.Since(began); errs[i] == nil && (progress.Bytes.Load() != 1<<20 || progress.Total.Load() != 1<<20) {
				t.Errorf("progress ends at %d of %d", progress.Bytes.Load(), progress.Total.Load())
			}
		})
		time.Sleep(100 * time.Millisecond)
	}
	wg.Wait()
	if errs[0] != nil {
		t.Fatal(errs[0])
	}
	return ends, errs[1]
}

// One chunk takes 0.89 s alone, and 1.7 s beside another.
func TestFirstChunksLeaveOneAtATime(t *testing.T) {
	for name, c := range map[string]struct {
		isCache     bool
		role        starling.Role
		second      starling.Digest
		refused     bool
		firstWithin time.Duration
		firstAfter  time.Duration
	}{
		"a machine refuses":                  {false, starling.RoleMachine, bulkA, true, time.Second, 0},
		"artifacts share a machine's uplink": {false, starling.RoleMachine, bulkB, false, 2 * time.Second, 1500 * time.Millisecond},
		"a cache lets machines wait":         {true, starling.RoleMachine, bulkA, false, 1250 * time.Millisecond, 0},
		"a cache serves workers at once":     {true, starling.RoleWorker, bulkA, false, 2 * time.Second, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ends, err := twoFetches(t, c.isCache, c.role, c.second)
				if ends[0] > c.firstWithin || ends[0] < c.firstAfter {
					t.Errorf("the first chunk took %s", ends[0])
				}
				after := AskAgainAfter(err)
				if c.refused && (after < 500*time.Millisecond || after > 2*time.Second) || !c.refused && err != nil {
					t.Errorf("the second request: %v", err)
				}
			})
		})
	}
}
