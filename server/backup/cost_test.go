package backup

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Meter runs a leader with the default settings on a clock of its own, and counts its requests and bytes.
type Meter struct {
	objectstore.Bucket
	Counts map[string]int

	mu        sync.Mutex
	world     *world
	jobs      *scheduler
	now       time.Time
	manifests map[starling.Digest]*starling.Manifest
}

// NewMeter returns a meter for a state machine.
func NewMeter(view func() raftfsm.View, commit func(raftfsm.StoreAdvance)) *Meter {
	w := newWorld()
	m := &Meter{Bucket: w.bucket, Counts: map[string]int{}, world: w, jobs: w.defaultLeader(1), now: time.Now()}
	m.manifests = map[starling.Digest]*starling.Manifest{}
	m.jobs.Bucket, m.jobs.now = m, func() time.Time { return m.now }
	m.jobs.Verify = func(_ []byte, d starling.Digest) (*starling.Manifest, error) { return m.manifests[d], nil }
	if view != nil {
		m.jobs.current = (&stateCache{view: view}).current
		m.jobs.commit = func(_ context.Context, p raftfsm.StoreAdvance) error { commit(p); return nil }
	}
	return m
}

// Artifact puts an artifact with the chunks first to last into the caches.
func (m *Meter) Artifact(first, last, chunkBytes int) starling.Digest {
	add := func(data []byte) starling.Digest {
		m.world.blobs[starling.DigestOf(data)] = data
		return starling.DigestOf(data)
	}
	manifest, d := new(starling.Manifest), add(fmt.Append(nil, first, last))
	for n := first; n <= last; n++ {
		manifest.Chunks = append(manifest.Chunks, starling.Chunk{Digest: add(fmt.Append(make([]byte, chunkBytes), n))})
	}
	m.manifests[d] = manifest
	return d
}

// Run advances the clock, and returns the status.
func (m *Meter) Run(ctx context.Context, d time.Duration) *starling.ObjectStoreStatus {
	for end := m.now.Add(d); m.now.Before(end); {
		if !m.jobs.step(ctx) {
			m.now = m.now.Add(min(time.Second, end.Sub(m.now)))
		}
	}
	return m.jobs.report().judge(m.jobs.current, nil)
}

func (m *Meter) count(method string, requests int, direction string, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Counts[method] += requests
	m.Counts[direction] += bytes
}

func (m *Meter) Put(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, "/chunks/") {
		m.count("chunk-PUT", 1, "B-written", 0)
	} else {
		m.count("PUT", 1, "B-written", len(data))
	}
	return m.Bucket.Put(ctx, key, data)
}

func (m *Meter) Get(ctx context.Context, key string, maxBytes int, buf []byte) ([]byte, error) {
	data, err := m.Bucket.Get(ctx, key, maxBytes, buf)
	m.count("GET", 1, "B-read", len(data))
	return data, err
}

// List counts what S3 would send: pages of 1,000 keys, with about 1 kB of markup each and 280 bytes around each key.
func (m *Meter) List(ctx context.Context, prefix string, depth objectstore.Depth) ([]string, error) {
	keys, err := m.Bucket.List(ctx, prefix, depth)
	pages := 1 + len(keys)/1000
	m.count("LIST", pages, "B-read", 1000*pages+280*len(keys)+len(strings.Join(keys, "")))
	return keys, err
}

func (m *Meter) Delete(ctx context.Context, key string) error {
	m.count("DELETE", 1, "B-written", 0)
	return m.Bucket.Delete(ctx, key)
}

func TestIdleRegionReadsUnder100MBADay(t *testing.T) {
	testenv.Slow(t)
	for chunks, chunkBytes := range map[int]int{3: 10, 90: 1_200_000, 1500: 100_000, 100_000: 10} {
		m := NewMeter(nil, nil)
		for first := 0; first < chunks; first += 1000 {
			m.world.wants = append(m.world.wants, want{digest: m.Artifact(first, min(chunks, first+1000)-1, chunkBytes), release: true})
		}
		m.Run(t.Context(), time.Second)
		clear(m.Counts)
		status := m.Run(t.Context(), 24*time.Hour)
		if t.Log(chunks, "chunks:", m.Counts); m.Counts["B-read"] >= 100e6 || m.Counts["GET"] == 0 || !status.Healthy {
			t.Errorf("%+v", status)
		}
	}
}
