// Package stall ends HTTP requests whose connection has stopped moving data. Unlike a timeout, it allows any duration
// on a slow link. Each request has one goroutine, which ends when the response body is closed.
package stall

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	pollInterval     = time.Second
	minProgressBytes = 2 << 10 // more than the HTTP/2 pings of several minutes
)

// ErrStalled is wrapped by the error of a request that Do has ended.
var ErrStalled = errors.New("the connection stalled")

// Do is c.Do, but closes the connection once it has made no progress for limit. The transport's own timeouts apply
// to connecting.
func Do(c *http.Client, req *http.Request, limit time.Duration) (*http.Response, error) {
	w := &watch{}
	w.ctx, w.cancel = context.WithCancelCause(req.Context())
	req = req.WithContext(httptrace.WithClientTrace(w.ctx, &httptrace.ClientTrace{GotConn: w.gotConn}))
	if req.Body != nil && req.Body != http.NoBody {
		req.Body = countedBody{req.Body, w}
	}
	go w.run(limit)
	res, err := c.Do(req)
	if err != nil {
		w.cancel(nil)
		return nil, w.explain(err)
	}
	res.Body = responseBody{countedBody{res.Body, w}}
	return res, nil
}

// watch measures the progress of one request.
type watch struct {
	ctx       context.Context
	cancel    context.CancelCauseFunc
	conn      atomic.Pointer[net.Conn]
	bodyBytes atomic.Uint64
}

func (w *watch) gotConn(info httptrace.GotConnInfo) {
	for conn := info.Conn; ; { // an HTTPS proxy adds a second layer
		secure, ok := conn.(*tls.Conn)
		if !ok {
			w.conn.Store(&conn)
			return
		}
		conn = secure.NetConn()
	}
}

func (w *watch) run(limit time.Duration) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	var watched *net.Conn
	var before uint64
	for idle := time.Duration(0); idle < limit; {
		select {
		case <-w.ctx.Done():
			return
		case <-ticker.C:
		}
		conn := w.conn.Load()
		if conn == nil {
			continue
		}
		idle += pollInterval
		if moved := w.bodyBytes.Load() + socketBytes(*conn); conn != watched || moved >= before+minProgressBytes {
			watched, before, idle = conn, moved, 0
		}
	}
	w.cancel(fmt.Errorf("%w for %s", ErrStalled, limit))
	_ = (*watched).Close() // HTTP/2 would reuse it; HTTP/1 may have closed it already
}

// explain adds the stall to an error that it has caused.
func (w *watch) explain(err error) error {
	if cause := context.Cause(w.ctx); errors.Is(cause, ErrStalled) && !errors.Is(err, ErrStalled) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

type countedBody struct {
	io.ReadCloser
	watch *watch
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.watch.bodyBytes.Add(uint64(n))
	if err != nil && !errors.Is(err, io.EOF) {
		err = b.watch.explain(err)
	}
	return n, err
}

type responseBody struct{ countedBody }

func (b responseBody) Close() error {
	defer b.watch.cancel(nil)
	return b.ReadCloser.Close()
}
