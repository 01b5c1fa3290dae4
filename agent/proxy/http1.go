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
	// clientIdleTimeout is longer than that of common load balancers (Envoy: 1 h), so that they close first.
	clientIdleTimeout = 65 * time.Minute
	// halfClosedTimeout is how long responses may continue after an HTTP/2 client has closed its side.
	halfClosedTimeout = 15 * time.Minute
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
		if s.closeIdle(s.server.appIdle); len(s.idle) > 0 {
			s.readUntil(s.idle[0].idleSince.Add(s.server.appIdle))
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
	x := &exchange{http1Session: s}
	s.server.busy.Add(1) // until the exchange ends
	err := x.prepare()
	if x.app != nil {
		return x.run()
	}
	x.spool.close()
	f, refused := errors.AsType[*failure](err)
	if refused {
		x.record.proxyFailed(f)
		s.answer(f, x.request)
	}
	x.record.clientLeft()
	if s.server.busy.Add(-1); refused {
		s.linger()
	} else if err == errHTTP2 {
		s.serveHTTP2()
	}
	return false
}

var errHTTP2 = errors.New("the client speaks HTTP/2")

// prepare reads the request as far as the proxy must, and connects to the app.
func (x *exchange) prepare() error {
	x.readUntil(time.Now().Add(headTimeout))
	head, err := readHead(x.conn, plausibleRequest, errBadRequest)
	if err != nil {
		return err
	}
	if bytes.HasPrefix(head, []byte(http2PrefaceLine)) {
		return errHTTP2
	}
	x.readUntil(time.Time{})
	routes := x.pool.currentRoutes()
	bufferBytes := routes.BufferBytes
	var f *failure
	if x.request, f = parseRequest(head, x.forwarding(), bufferBytes > 0); f != nil {
		return f
	}
	x.record.begin(x.client, routes, x.request.traits, x.request.body.kind == counted && x.request.body.left <= int64(len(x.unread)))
	if bufferBytes > 0 && !x.request.body.done() {
		x.spool = &spool{limit: bufferBytes, disk: &x.server.spooled}
		if err := x.bufferBody(); err != nil {
			return err
		}
		x.record.received()
	}
	if x.app, f = x.connect(true); f != nil {
		return f
	}
	if x.routes.Restored && x.request.reads() {
		x.request.withholdDate()
	}
	return nil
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
func (x *exchange) connect(reuse bool) (u *upstream, f *failure) {
	s, began := x.http1Session, time.Now()
	b, f := s.pool.use(&x.record, func(b *backend, routes *Routes) error {
		x.routes = routes
		s.closeIdle(s.server.appIdle)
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

// answer sends an error of the proxy's own. The request is nil if it could not be read.
func (s *http1Session) answer(f *failure, to *request1) {
	if to == nil || !to.traits.firstPage {
		s.server.failures.add(f)
	}
	s.writeUntil(time.Now().Add(lingerTimeout))
	_, _ = s.Write(f.http1Response(to == nil || to.method != "HEAD")) // the connection ends in any case
}
