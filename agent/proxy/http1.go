package proxy

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"time"
)

// Bounds of HTTP connections.
const (
	headTimeout = time.Minute
	// clientIdleTimeout is longer than that of common load balancers, so that they close first.
	clientIdleTimeout = 15 * time.Minute
	// appIdleTimeout is shorter than that of common servers (gunicorn: 2 s). A request that is sent
	// while the server closes the connection could not be repeated safely.
	appIdleTimeout = time.Second
)

// http1Session serves the HTTP/1 requests of one client, one at a time.
type http1Session struct {
	*client
	idle []*upstream // at most one for each backend
}

// upstream is a session's connection to a backend.
type upstream struct {
	*conn
	backend   *backend
	reused    bool
	idleSince time.Time
}

func (c *client) serveHTTP() {
	s := &http1Session{client: c}
	defer s.closeIdle(0)
	for timeout := headTimeout; s.awaitRequest(timeout) && s.serveRequest(); {
		timeout = clientIdleTimeout
	}
}

// closeIdle closes the connections that have been idle for at least that long.
func (s *http1Session) closeIdle(age time.Duration) {
	s.idle = slices.DeleteFunc(s.idle, func(u *upstream) bool {
		stale := time.Since(u.idleSince) >= age
		if stale {
			u.close()
		}
		return stale
	})
}

// awaitRequest reports whether a request has begun. Empty lines before it are skipped.
func (s *http1Session) awaitRequest(timeout time.Duration) bool {
	for deadline := time.Now().Add(timeout); ; {
		if s.closeIdle(appIdleTimeout); len(s.idle) > 0 {
			s.readUntil(s.idle[0].idleSince.Add(appIdleTimeout))
		} else {
			s.readUntil(deadline)
		}
		next, err := s.peek()
		if err != nil && (len(s.idle) == 0 || !isTimeout(err)) {
			return false
		}
		rest := len(bytes.TrimLeft(next, "\r\n"))
		if s.consume(len(next) - rest); rest > 0 {
			return true
		}
	}
}

// serveRequest reports whether the client may send another request.
func (s *http1Session) serveRequest() bool {
	s.readUntil(time.Now().Add(headTimeout))
	head, err := readHead(s.conn, plausibleRequest, errBadRequest)
	if f, refused := errors.AsType[*failure](err); refused {
		s.refuse(f, "")
	}
	if err != nil {
		return false
	}
	if bytes.HasPrefix(head, []byte(http2PrefaceLine)) {
		s.serveHTTP2(head)
		return false
	}
	s.readUntil(time.Time{})
	bufferBytes := s.pool.currentRoutes().BufferBytes
	r, f := parseRequest(head, s.forwarding(), bufferBytes > 0)
	if f != nil {
		s.refuse(f, r.method)
		return false
	}
	x := &exchange{http1Session: s, request: r}
	s.server.busy.Add(1)
	if bufferBytes > 0 && !r.body.done() {
		x.spool = &spool{limit: bufferBytes, disk: &s.server.spooled}
		if err = x.bufferBody(); err != nil {
			f, _ = errors.AsType[*failure](err)
		}
	}
	if err == nil {
		x.app, f = s.connect(true)
	}
	if x.app != nil {
		return x.run()
	}
	if x.spool.close(); f != nil {
		s.refuse(f, r.method)
	}
	s.server.busy.Add(-1)
	return false
}

// bufferBody reads the whole body before the app is involved.
func (x *exchange) bufferBody() error {
	if x.request.body.left > x.spool.limit {
		return errBodyTooLarge
	}
	if x.request.expects {
		if _, err := io.WriteString(x.conn, "HTTP/1.1 100 Continue\r\n\r\n"); err != nil {
			return err
		}
	}
	x.spool.progress = func() { x.readUntil(time.Now().Add(headTimeout)) }
	x.spool.progress()
	defer x.readUntil(time.Time{})
	body := x.request.body
	err := copyBody(x.spool, x.conn, nil, &body)
	if full, ok := errors.AsType[writeError](err); ok {
		return full.error
	}
	if errors.Is(err, errBadChunk) {
		return errBadRequest
	}
	return err
}

// connect returns a connection to the backend whose turn it is. It returns nothing if the client has gone meanwhile.
func (s *http1Session) connect(reuse bool) (u *upstream, f *failure) {
	began := time.Now()
	b, f := s.pool.use(func(b *backend) error {
		s.closeIdle(appIdleTimeout)
		if i := slices.IndexFunc(s.idle, func(u *upstream) bool { return u.backend == b }); i >= 0 {
			u = s.idle[i]
			if s.idle = slices.Delete(s.idle, i, i+1); reuse && u.quiet() {
				u.reused = true
				return nil
			}
			u.close()
		}
		c, err := b.dial()
		u = &upstream{conn: c, backend: b}
		return err
	})
	if f != nil {
		return nil, f
	}
	if time.Since(began) > redialPause && s.gone() {
		u.close()
		s.pool.release(b)
		return nil, nil
	}
	return u, nil
}

// refuse answers with an error of the proxy's own, and ends the connection.
func (s *http1Session) refuse(f *failure, method string) {
	s.answer(f, method)
	s.linger()
}

func (s *http1Session) answer(f *failure, method string) {
	s.server.failures.add(f)
	s.writeUntil(time.Now().Add(lingerTimeout))
	_, _ = s.Write(f.http1Response(method != "HEAD")) // the connection ends in any case
}
