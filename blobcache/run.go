package blobcache

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Wanted is one chunk of a run, with the bases that FetchPatch would offer.
type Wanted struct {
	Fetch
	Bases []starling.Digest
}

// FetchRun requests several chunks with one write, and calls each with the result of FetchPatch for every one, in order.
// The requests are pipelined on one stream, so they need no new operation. All of them are written before any
// answer is read, so the run must not be longer than swarm.MaxRunChunks.
func (c *Client) FetchRun(ctx context.Context, addr string, run []Wanted, each func(i int, p Patch, err error)) {
	next := 0
	err := errUnanswered
	if len(run) > 1 && !c.elders.has(addr) {
		err = c.converse(ctx, addr, exchangeTimeout, func(conn io.ReadWriter) (answered, whole bool, err error) {
			if _, err := conn.Write(c.encodeRun(run)); err != nil {
				return false, false, err
			}
			for ; next < len(run); next++ {
				w := &run[next]
				answer := patchAnswer{fetch: w.Fetch, request: w.request(), bases: w.offered()}
				answered, whole, err := readAnswer(conn, answer.request, answer.receive)
				if !whole {
					return answered || next > 0, false, err
				}
				p, err := answer.result(err)
				each(next, p, w.failure(addr, err))
			}
			return true, true, nil
		})
	}
	for ; next < len(run); next++ {
		if w := &run[next]; errors.Is(err, errUnanswered) {
			p, err := c.FetchPatch(ctx, addr, w.Fetch, w.Bases, nil)
			each(next, p, err)
		} else {
			each(next, Patch{}, w.failure(addr, err))
		}
	}
}

func (c *Client) encodeRun(run []Wanted) (b []byte) {
	for i := range run {
		q := run[i].request()
		q.role = c.Role
		head := q.encode()
		b = appendDigests(append(b, head[:]...), run[i].offered())
	}
	return b
}

func (f *Fetch) failure(addr string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("get chunk %s from %s: %w", f.Digest.Short(), addr, err)
}

// servedStream is the server's end of a stream. It reads ahead to recognize runs.
type servedStream struct {
	net.Conn
	in *bufio.Reader
	// admitted counts the requests of the current run that had their turn.
	admitted int
}

// readAheadBytes holds a run without bases, and is no multiple of the size of a request.
const readAheadBytes = 1<<11 - 1

func newServedStream(conn net.Conn) *servedStream {
	return &servedStream{Conn: conn, in: bufio.NewReaderSize(conn, readAheadBytes)}
}

// Read implements net.Conn.
func (s *servedStream) Read(b []byte) (int, error) { return s.in.Read(b) }

// nextRequest reads a request. One that arrived before the previous answer continues a run.
func (s *servedStream) nextRequest() (request, error) {
	if s.in.Buffered() == 0 || s.admitted == swarm.MaxRunChunks {
		s.admitted = 0
	}
	return readRequest(s)
}
