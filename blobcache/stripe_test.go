package blobcache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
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

// stripeOf returns requests for n chunks, and the chunks.
func stripeOf(t *testing.T, n, size int) ([]Wanted, [][]byte) {
	stripe, chunks := make([]Wanted, n), make([][]byte, n)
	for i := range stripe {
		stripe[i].Digest, chunks[i] = chunkOf(t, i, size)
		stripe[i].Progress = &Progress{}
	}
	return stripe, chunks
}

func TestFetchStripe(t *testing.T) {
	const size, chunks, unlimited = 1000, 300, 1 << 30
	for name, tt := range map[string]struct {
		readable, held, answered int
		err                      error
	}{
		"one write for all chunks":           {unlimited, chunks, chunks, nil},
		"a broken stream keeps what arrived": {3*size + size/2, chunks, 3, starling.ErrUnavailable},
		"a missing chunk ends the stripe":    {unlimited, 5, 5, starling.ErrNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t, true)
			store, _ := startServer(n, func(c *ServerConfig) {
				c.Relay = func(starling.Digest, int) (time.Duration, <-chan struct{}) { return 0, nil }
			})
			c := n.client(identity("eu", "caller", starling.RoleMachine))
			c.Role = starling.RoleMachine
			dial, writes := c.streams.dial, 0
			c.streams.dial = func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := dial(ctx, addr)
				return &tappedStream{conn, &writes, tt.readable}, err
			}
			stripe, want := stripeOf(t, chunks, size)
			for i := range tt.held {
				if err := store.Put(t.Context(), stripe[i].Digest, want[i]); err != nil {
					t.Fatal(err)
				}
			}
			results := 0
			c.FetchStripe(within(t, time.Minute), "cache", swarm.MaxOrder, stripe, func(i int, p Patch, err error) {
				if arrived := err == nil && bytes.Equal(p.Data, want[i]); i != results || arrived != (i < tt.answered) || !arrived && !errors.Is(err, tt.err) {
					t.Errorf("result %d is for chunk %d: %d bytes, %v", results, i, len(p.Data), err)
				}
				results++
			})
			if results != chunks || writes != 1 {
				t.Errorf("%d results after %d writes", results, writes)
			}
		})
	}
}

// The first chunk arrives at the parent after a second, and the second one never does.
func TestParentKeepsARequestAndSendsHeartbeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const patience = 3 * time.Second
		n, arrived := newNetwork(t, false), &broadcast.Signal{}
		store, _ := startServer(n, func(c *ServerConfig) {
			c.Relay = func(_ starling.Digest, order int) (time.Duration, <-chan struct{}) {
				if order != swarm.MaxOrder {
					t.Errorf("the order arrives as %d", order)
				}
				return patience, arrived.Next()
			}
		})
		c := n.client(identity("eu", "caller", starling.RoleMachine))
		c.Role = starling.RoleMachine
		stripe, chunks := stripeOf(t, 2, 1000)
		digest, began := stripe[0].Digest, time.Now()
		time.AfterFunc(time.Second, func() {
			if err := store.Put(t.Context(), digest, chunks[0]); err != nil {
				t.Error(err)
			}
			arrived.Notify()
		})
		var got []string
		c.FetchStripe(t.Context(), "cache", swarm.MaxOrder, stripe, func(i int, _ Patch, err error) {
			got = append(got, fmt.Sprint(time.Since(began), stripe[i].Progress.Heartbeats.Load(), err == nil, errors.Is(err, starling.ErrNotFound)))
		})
		if want := []string{"1s 3 true false", "4s 10 false true"}; !slices.Equal(got, want) {
			t.Errorf("time, heartbeats, arrived, missing: %q, want %q", got, want)
		}
	})
}
