package proxy

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const http2PrefaceLine = "PRI * HTTP/2.0"

// Bounds of one client's HTTP/2 connection.
const (
	maxStreams = 10_000
	// maxAppConnections are opened if the client has more streams than the app allows on one connection.
	maxAppConnections = 256
	// maxQueuedHeaderBytes is for headers that cannot be sent yet.
	maxQueuedHeaderBytes = 16 << 20
	// goAwayGrace lets streams arrive that the client opened before it saw the first GOAWAY.
	goAwayGrace = time.Second
)

// http2Session forwards the streams of one client. Each stream is routed by itself, so the connection follows a switch.
// mu guards the session with its peers and streams, and is never held during I/O.
type http2Session struct {
	*client

	mu          sync.Mutex
	front       *peer // the client
	apps        []*peer
	lastID      uint32 // of the client's streams
	headerBytes int    // in the queues of streams
	leaving     bool   // the final GOAWAY is sent
	idleTimer   *time.Timer
	ending      *clientEnd // nil: the client may still send
}

// serveHTTP2 takes over a connection that began with the first two lines of the preface.
func (c *client) serveHTTP2() {
	rest := make([]byte, len(http2.ClientPreface)-len(http2PrefaceLine+"\r\n\r\n"))
	if _, err := io.ReadFull(c.conn, rest); err != nil || !strings.HasSuffix(http2.ClientPreface, string(rest)) {
		c.server.failures.add(errBadRequest.withoutResponse())
		return
	}
	c.readUntil(time.Time{})
	c.server.busy.Add(1) // retire ends an idle session
	defer c.server.busy.Add(-1)
	s := &http2Session{client: c}
	s.locked(func() {
		s.front = s.newPeer(nil)
		s.idleTimer = time.AfterFunc(clientIdleTimeout, func() { s.locked(s.leave) })
	})
	defer s.idleTimer.Stop()
	defer context.AfterFunc(c.server.retiring, s.retire)()
	var writing sync.WaitGroup
	writing.Go(func() { s.front.writeTo(c.conn) })
	err := s.front.readFrom(c.conn)
	s.clientEnded(err)
	if _, broken := violation(err); broken {
		c.writeUntil(time.Now().Add(lingerTimeout))
		writing.Wait()
		c.linger()
		c.close()
		return
	}
	c.writeUntil(time.Now().Add(deliveryTimeout))
	writing.Wait()
	c.awaitDelivery(lingerTimeout) // the client sends window updates for as long as it reads
	c.close()
}

func (s *http2Session) locked(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if do(); s.ending != nil {
		s.passOnEnd()
	}
}

// retire asks the client to use a new connection, in the two steps of RFC 9113, section 6.8.
func (s *http2Session) retire() {
	s.locked(func() { s.front.goAway(1<<31-1, http2.ErrCodeNo) })
	time.AfterFunc(goAwayGrace, func() { s.locked(s.leave) })
}

// leave takes no further stream, and closes the connection after the last one.
func (s *http2Session) leave() {
	if !s.leaving {
		s.leaving = true
		s.front.goAway(s.lastID, http2.ErrCodeNo)
	}
	if len(s.front.streams) == 0 {
		s.front.close()
	}
}

// open begins a stream with the client's headers.
func (s *http2Session) open(f *http2.MetaHeadersFrame) {
	if s.leaving || len(s.front.streams) >= maxStreams {
		s.front.reset(f.StreamID, http2.ErrCodeRefusedStream)
		return
	}
	st := newStream(s, f.PseudoValue("method"))
	malformed := !f.Truncated && !st.client.message.request(f)
	if malformed || f.Priority.StreamDep == f.StreamID {
		s.front.refuse(f.StreamID, http2.ErrCodeProtocol)
		return
	}
	s.lastID = f.StreamID
	forwarded, routes := s.forwarding(), s.pool.currentRoutes()
	st.record.begin(s.client, routes, traitsOf(f.Fields), f.StreamEnded())
	fields := slices.DeleteFunc(f.Fields, func(h hpack.HeaderField) bool {
		return !forwarded.keep(h.Name, h.Value) || routes.Restored && h.Name == ifModifiedSince
	})
	request := frame{fields: append(fields, hpack.HeaderField{Name: forwardedFor, Value: forwarded.chain()}), end: f.StreamEnded()}
	if request.end && request.headerBytes() <= maxFrameBytes {
		st.request = request
	}
	st.client.attach(s.front, f.StreamID)
	st.client.received = f.StreamEnded()
	if len(s.front.streams) == 1 {
		s.idleTimer.Stop()
	}
	if f.Truncated {
		st.client.message.inContent = true // its data must not cancel the answer
		st.fail(errHeadTooLarge)
		return
	}
	st.app.enqueue(request)
	s.route(st)
}

// streamEnded is called when a stream is closed towards the client.
func (s *http2Session) streamEnded() {
	if s.leaving {
		s.leave()
	} else if len(s.front.streams) == 0 {
		s.idleTimer.Reset(clientIdleTimeout)
	}
}

// route gives a stream to a backend, or lets it wait for one.
func (s *http2Session) route(st *stream) {
	if st.stopWaiting != nil {
		st.stopWaiting()
	}
	for {
		b := s.pool.acquire(&st.attempt)
		if b == nil {
			s.hold(st)
			return
		}
		if app := s.connectionTo(b); app != nil {
			st.app.peer = app
			app.assigned++
			if app.ready {
				st.start()
			} else {
				app.pending = append(app.pending, st)
			}
			return
		}
		s.pool.release(b)
		st.attempt.refused = append(st.attempt.refused, b)
	}
}

func (s *http2Session) hold(st *stream) {
	if st.client.closed { // it was cancelled
		st.app.close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	st.stopWaiting = cancel
	go func() {
		defer cancel()
		f := s.pool.wait(ctx, &st.attempt)
		s.locked(func() {
			switch {
			case st.app.closed:
			case f != nil:
				st.fail(f)
			default:
				s.route(st)
			}
		})
	}()
}

// reroute takes a stream from a connection on which the app has not processed it.
func (s *http2Session) reroute(st *stream, refused bool) {
	if refused {
		st.attempt.refused = append(st.attempt.refused, st.app.peer.backend)
	}
	st.app.detach()
	s.route(st)
}

// connectionTo returns a connection that has room for a stream, or nil. A new one is not ready yet.
func (s *http2Session) connectionTo(b *backend) *peer {
	for _, app := range s.apps {
		if app.backend == b && !app.draining && app.assigned < app.maxStreams {
			return app
		}
	}
	if len(s.apps) >= maxAppConnections {
		return nil
	}
	app := s.newPeer(b)
	s.apps = append(s.apps, app)
	go s.runApp(app)
	return app
}

// runApp is the life of a connection to the app.
func (s *http2Session) runApp(app *peer) {
	c, err := app.backend.dial()
	if err == nil {
		defer c.close()
		defer context.AfterFunc(app.backend.routed, func() { s.locked(func() { s.drain(app) }) })()
		c.readUntil(time.Now().Add(dialTimeout)) // until its settings arrive
		go app.writeTo(c)
		err = app.readFrom(c)
	}
	s.locked(func() { s.appLost(app, err) })
}

// appReady starts the streams that waited for the app's settings.
func (s *http2Session) appReady(app *peer) {
	for _, st := range app.takePending() {
		if len(app.streams) < app.maxStreams {
			st.start()
		} else {
			s.reroute(st, app.maxStreams == 0)
		}
	}
}

// drain sends no further stream on a connection, and closes it after the last one.
func (s *http2Session) drain(app *peer) {
	app.draining = true
	for _, st := range app.takePending() {
		s.reroute(st, true)
	}
	if app.assigned == 0 {
		app.close()
	}
}

// appGoesAway handles the app's GOAWAY. The app promises that it has not processed streams above lastID.
func (s *http2Session) appGoesAway(app *peer, lastID uint32) {
	s.drain(app)
	for id, e := range app.streams {
		switch st := e.stream; {
		case id <= lastID:
		case st.request.end:
			e.detach()
			e.sent = false
			e.enqueue(st.request)
			st.request = frame{}
			s.route(st)
		default:
			e.receiveReset(http2.ErrCodeRefusedStream)
		}
	}
}

func (s *http2Session) appLost(app *peer, err error) {
	s.apps = slices.DeleteFunc(s.apps, func(p *peer) bool { return p == app })
	app.close()
	f := errNoResponse
	if _, invalid := violation(err); invalid {
		f = errBadResponse
	}
	for _, st := range app.takePending() {
		if f == errBadResponse || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // it does not speak HTTP/2
			st.fail(errBadResponse)
		} else {
			s.reroute(st, true)
		}
	}
	for _, e := range app.streams {
		if app.halfClosed { // the app has followed the client's close, which is no error
			e.close()
			e.other.abandon()
		} else {
			e.stream.fail(f)
		}
	}
}

// fail ends a stream that the app will not finish.
func (st *stream) fail(f *failure) {
	st.record.proxyFailed(f)
	complete := st.app.received
	st.app.close()
	code := http2.ErrCodeNo // tells the client to stop sending
	switch {
	case complete:
	case !st.responding:
		st.session.server.failures.add(f)
		st.client.enqueue(frame{end: st.method == "HEAD", fields: []hpack.HeaderField{
			{Name: ":status", Value: strconv.Itoa(f.status)}, {Name: "content-type", Value: "text/plain; charset=utf-8"},
		}})
		if st.method != "HEAD" {
			st.client.enqueue(frame{data: []byte(f.body()), end: true})
		}
	case st.grpc: // what gRPC reports for a lost connection; a reset would be INTERNAL, which clients do not retry
		st.session.server.failures.add(errStreamLost)
		st.client.enqueue(frame{end: true, fields: []hpack.HeaderField{
			{Name: "grpc-status", Value: "14"}, {Name: "grpc-message", Value: strings.TrimSpace(errStreamLost.body())},
		}})
	default:
		st.session.server.failures.add(errStreamLost)
		code = http2.ErrCodeInternal
	}
	st.client.sendReset(code)
}
