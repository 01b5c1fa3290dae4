package blobcache

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Wanted is one chunk of a stripe, with the bases that FetchPatch would offer.
type Wanted struct {
	Fetch
	Bases []starling.Digest
}

// stripeTimeout only ends a stripe that the caller has forgotten: package swarm watches its progress.
const stripeTimeout = 10 * time.Minute

// stripeWaitMS plus swarm.Place.Order is the wait in a request of a stripe. It marks the request as such, and carries the order.
const stripeWaitMS = maxWaitMS - swarm.MaxOrder

// FetchStripe requests several chunks from a parent in a tree, which answers for each as soon as it has it. The callback each
// gets what FetchPatch would return for every chunk, in order. After an error, all remaining chunks get that error.
func (c *Client) FetchStripe(ctx context.Context, addr string, order int, stripe []Wanted, each func(i int, p Patch, err error)) {
	for i := range stripe {
		stripe[i].Wait = time.Duration(stripeWaitMS+order) * time.Millisecond
	}
	var writer sync.WaitGroup // many requests exceed the stream's window, so answers must be read meanwhile
	next := 0
	err := c.converse(ctx, addr, stripeTimeout, func(conn io.ReadWriter) (answered, whole bool, err error) {
		requests := c.encodeStripe(stripe)
		writer.Go(func() { _, _ = conn.Write(requests) }) // if it fails, so does a read
		for ; next < len(stripe); next++ {
			w := &stripe[next]
			answer := patchAnswer{fetch: w.Fetch, bases: w.offered()}
			answered, _, err := readAnswer(conn, w.request(), answer.receive, &w.Progress.Heartbeats)
			p, err := answer.result(err)
			if err != nil {
				return answered || next > 0, false, err
			}
			each(next, p, nil)
		}
		writer.Wait()
		return true, true, nil
	})
	writer.Wait()
	for ; next < len(stripe); next++ {
		each(next, Patch{}, stripe[next].failure(addr, err))
	}
}

// relayed reports whether a request is part of a stripe.
func (q request) relayed() bool {
	return q.op == opGetFrame && q.role == starling.RoleMachine && q.arg > stripeWaitMS
}

// awaitRelayed is await for a request of a stripe. It sends heartbeats meanwhile.
func (s *Server) awaitRelayed(ctx context.Context, conn net.Conn, q request) (size int, ok bool, err error) {
	beat := time.NewTimer(swarm.PendingEvery)
	defer beat.Stop()
	for began := time.Now(); err == nil; {
		patience, changed := s.cfg.Relay(q.artifact, int(q.arg)-stripeWaitMS)
		if size, ok = s.cfg.Source.Stat(q.digest); ok || time.Since(began) >= patience {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			err = ctx.Err()
		case <-beat.C:
			beat.Reset(swarm.PendingEvery)
			if err = s.deadline(ctx, conn, transferTimeout); err == nil {
				err = respond(conn, statusPending, nil)
			}
		}
	}
	return size, ok, err
}

func (c *Client) encodeStripe(stripe []Wanted) (b []byte) {
	for i := range stripe {
		q := stripe[i].request()
		q.role = c.Role
		head := q.encode()
		b = appendDigests(append(b, head[:]...), stripe[i].offered())
	}
	return b
}

func (f *Fetch) failure(addr string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("get chunk %s from %s: %w", f.Digest.Short(), addr, err)
}
