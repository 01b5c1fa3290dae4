package swarm

import (
	"testing"
	"time"
)

func TestRequestsCoverTheRoundTrip(t *testing.T) {
	const (
		chunks   = 1000
		transmit = 4 * time.Millisecond // 1 MiB at 2 Gbit/s
	)
	for name, c := range map[string]struct {
		peers   []string
		rtt     time.Duration
		maxOpen int
	}{
		"near cache": {nil, 200 * time.Microsecond, maxCacheChunks},
		"far cache":  {nil, 30 * time.Millisecond, 16},
		"near peers": {[]string{"a", "b", "c"}, 200 * time.Microsecond, minWindowChunks + 2}, // first requests do not count
		"far peers":  {[]string{"a", "b", "c"}, 30 * time.Millisecond, 24},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{})
			r.step(Begin{Artifact: blobA, Chunks: equalChunks(chunks, kib*kib)})
			r.begin(blobA, chunks, c.peers...)
			for _, peer := range c.peers {
				r.hasAll(peer, blobA, chunks)
			}
			if c.peers == nil {
				r.step(Origins{Names: []string{"cache"}})
			}
			peak := 0
			for i := 0; i < len(r.seen); i++ { // the link delivers in order, and each step appends to seen
				f, _ := r.seen[i].(Fetch)
				asked, open := r.open[f.Request]
				if !open {
					continue
				}
				peak = max(peak, len(r.open))
				firstByte := max(r.now, asked+c.rtt)
				r.now = firstByte + transmit
				delete(r.open, f.Request)
				r.step(Answered{Request: f.Request, After: firstByte - asked})
				r.step(Got{Request: f.Request, Took: r.now - asked})
			}
			held, _ := r.p.Progress(blobA)
			if share := float64(chunks*transmit) / float64(r.now); held != chunks || share < 0.9 || peak > c.maxOpen {
				t.Errorf("got %d chunks at %.2f of the link's rate with %d requests, want all at 0.9 with at most %d", held, share, peak, c.maxOpen)
			}
		})
	}
}
