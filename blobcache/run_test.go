package blobcache

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// tappedStream counts writes, and ends once it has read a number of bytes.
type tappedStream struct {
	net.Conn
	writes   *int
	readable int
}

func (s *tappedStream) Write(b []byte) (int, error) {
	*s.writes++
	return s.Conn.Write(b)
}

func (s *tappedStream) Read(b []byte) (int, error) {
	if s.readable == 0 {
		return 0, net.ErrClosed
	}
	n, err := s.Conn.Read(b[:min(len(b), s.readable)])
	s.readable -= n
	return n, err
}

func TestFetchRun(t *testing.T) {
	const size, missing, unlimited = 140_000, 1, 1 << 30
	for name, tt := range map[string]struct{ readable, answered, writes int }{
		"one write for all chunks":           {unlimited, swarm.MaxRunChunks, 1},
		"a broken stream keeps what arrived": {3*size + size/2, 4, 1},
		"no answer: single requests":         {0, swarm.MaxRunChunks, 1 + swarm.MaxRunChunks},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t, true)
			store, _ := startServer(n, nil)
			c := n.client(identity("eu", "caller", starling.RoleMachine))
			dial, writes, readable := c.streams.dial, 0, tt.readable
			c.streams.dial = func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := dial(ctx, addr)
				defer func() { readable = unlimited }()
				return &tappedStream{conn, &writes, readable}, err
			}
			run, want := make([]Wanted, swarm.MaxRunChunks), make([][]byte, swarm.MaxRunChunks)
			for i := range run {
				if run[i].Digest, want[i] = chunkOf(t, i, size); i == missing {
					continue
				}
				if err := store.Put(t.Context(), run[i].Digest, want[i]); err != nil {
					t.Fatal(err)
				}
			}
			results := 0
			c.FetchRun(within(t, time.Minute), "cache", run, func(i int, p Patch, err error) {
				var wantErr error
				if i == missing {
					wantErr = starling.ErrNotFound
				} else if i >= tt.answered {
					wantErr = starling.ErrUnavailable
				}
				if i != results || !errors.Is(err, wantErr) || err == nil && !bytes.Equal(p.Data, want[i]) {
					t.Errorf("result %d is for chunk %d: %d bytes, %v", results, i, len(p.Data), err)
				}
				results++
			})
			if results != len(run) || writes != tt.writes {
				t.Errorf("%d results after %d writes", results, writes)
			}
		})
	}
}
