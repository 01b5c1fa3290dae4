package rig

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/lab"
)

// Get returns the body of a successful answer to a request from a host, over a new connection.
func Get(ctx context.Context, h lab.Host, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	res, err := (&http.Transport{DialContext: h.Dial, DisableKeepAlives: true, DisableCompression: true}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, errors.New(res.Status)
	}
	const maxBytes = 16 << 20
	return io.ReadAll(io.LimitReader(res.Body, maxBytes))
}

const exchangeTimeout = 30 * time.Second

// Connection sends HTTP/1.1 requests one after the other. Unlike net/http's client it has no goroutines, so the load
// costs little beside what is measured, and it never sends a request again.
type Connection struct {
	Dial func(context.Context) (net.Conn, error)

	conn net.Conn // nil: to be dialled
	in   *bufio.Reader
	stop func() bool
}

// DialTCP returns a Connection.Dial for an address.
func DialTCP(addr string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{Timeout: exchangeTimeout}).DialContext(ctx, "tcp", addr)
	}
}

// Exchange sends a request, and passes its answer to read. Any error closes the connection, as does the end of the
// context with which it was dialled. stale reports that a kept connection failed before the answer began.
func (c *Connection) Exchange(ctx context.Context, request []byte, read func(*http.Response) error) (stale bool, err error) {
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	kept := c.conn != nil
	if !kept {
		conn, err := c.Dial(ctx)
		if err != nil {
			return false, err
		}
		c.conn, c.in, c.stop = conn, bufio.NewReader(conn), context.AfterFunc(ctx, func() { conn.Close() })
	}
	if err = c.conn.SetDeadline(time.Now().Add(exchangeTimeout)); err != nil {
		return kept, err
	}
	if _, err = c.conn.Write(request); err != nil {
		return kept, err
	}
	if _, err = c.in.Peek(1); err != nil {
		return kept, err
	}
	res, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	if err = read(res); res.Close {
		c.Close()
	}
	return false, err
}

// Close drops the connection; the next Exchange dials another.
func (c *Connection) Close() {
	if c.conn != nil {
		c.stop()
		_ = c.conn.Close() // nothing more is expected from it
		c.conn = nil
	}
}
