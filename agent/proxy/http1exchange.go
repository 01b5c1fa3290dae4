package proxy

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// settleTimeout is how long the last write of a request may take to return after the app has read it.
	settleTimeout = 100 * time.Millisecond
	hangUpPoll    = time.Second
	// A request of up to maxInlineBytes fits into an empty socket buffer. Its client is watched only after watchAfter.
	maxInlineBytes = 8 << 10
	watchAfter     = 100 * time.Millisecond
)

// exchange is one HTTP/1 request and its response. The session's goroutine forwards the request and then watches the
// client, while a second goroutine forwards the response. So both bodies flow at once, and each side's end is passed on.
// A small request with a prompt response needs no second goroutine: see runInline.
type exchange struct {
	*http1Session
	request *request1
	spool   *spool // nil: the body comes from the client
	record  record
	routes  *Routes // by which it was routed

	sent     chan struct{} // closed when the request is forwarded as far as it can be
	complete bool          // all of it was; read after sent
	headed   chan struct{} // closed when the final response has begun, or none will
	response response1     // read after headed
	over     chan struct{} // closed when the response's goroutine has ended
	kept     bool          // the client can send another request; read after over
	aborted  bool          // the client has gone during the response; read after over

	mu          sync.Mutex
	app         *upstream
	directions  int   // that are still forwarded; at zero the backend is released
	watching    bool  // see awaitRequestEnd
	clientEnded error // how the client's stream has ended; nil: it has not
}

// run reports whether the client may send another request.
func (x *exchange) run() bool {
	x.sent, x.headed, x.over, x.directions = make(chan struct{}), make(chan struct{}), make(chan struct{}), 2
	var appGone bool
	var err error
	if app := x.app; x.fitsInline() {
		x.runInline(app)
	} else {
		go x.respond(app)
		err = x.sendRequest(app)
		appGone = x.followClient(err)
		<-x.over
	}
	if x.response.tunnel {
		x.endDirection()
	}
	switch {
	case x.kept && x.clientEnded == nil:
		x.idle = append(x.idle, x.app)
		return true
	case x.aborted:
		x.app.reset()
	case appGone:
		x.reset()
	case errors.Is(err, errBadChunk):
		x.linger()
	}
	x.app.close()
	return x.kept && x.clientEnded == io.EOF && len(x.unread) > 0 // it has pipelined more before its half-close
}

// fitsInline reports whether the request can be sent without waiting for either side.
func (x *exchange) fitsInline() bool {
	r := x.request
	arrived := x.spool == nil && r.body.kind == counted && r.body.left <= int64(len(x.unread))
	return arrived && !r.upgrade && int64(len(r.head))+r.body.left <= maxInlineBytes
}

// runInline forwards the request and then the response. A second goroutine watches the client only if that takes long.
func (x *exchange) runInline(app *upstream) {
	err := x.sendRequest(app)
	var following sync.WaitGroup
	following.Add(1)
	late := time.AfterFunc(watchAfter, func() {
		defer following.Done()
		x.followClient(err)
	})
	if x.respond(app); !late.Stop() {
		following.Wait()
	} else if !x.kept {
		x.followClient(err)
	}
}

// followClient handles the client's stream after sendRequest. It reports the same as watchClient.
func (x *exchange) followClient(sendErr error) (appGone bool) {
	switch {
	case sendErr == nil, isWriteError(sendErr) && x.request.repeatable():
		return x.watchClient()
	case isWriteError(sendErr): // the app may have answered early, and the client reads that only once it has sent everything
		x.endRequest(x.discard())
	default:
		x.endRequest(sendErr)
	}
	return false
}

func (x *exchange) sendRequest(app *upstream) (err error) {
	if x.spool != nil {
		err = x.spool.sendTo(app, x.request.head)
	} else {
		body := x.request.body
		err = copyBody(app, x.conn, x.request.head, &body)
	}
	if err == nil {
		x.record.received()
	}
	x.mu.Lock()
	x.complete = err == nil || isWriteError(err) && x.request.repeatable()
	if close(x.sent); x.watching {
		x.app.readUntil(time.Unix(1, 0))
	}
	x.mu.Unlock()
	x.endDirection()
	return err
}

// endDirection is called for the request, the response, and the client's side of a tunnel. The last call ends the
// exchange, and sets the deadline that ends the wait in watchClient.
func (x *exchange) endDirection() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.directions--; x.directions > 0 {
		return
	}
	x.pool.release(x.app.backend)
	x.server.busy.Add(-1)
	x.app.idleSince = time.Now()
	if x.kept {
		x.readUntil(x.app.idleSince.Add(x.server.appIdle))
	} else {
		x.readUntil(x.app.idleSince.Add(lingerTimeout))
	}
}

// watchClient follows a complete request. It reports whether the app has gone while it was a tunnel's destination.
func (x *exchange) watchClient() (appGone bool) {
	next, err := x.peek()
	for ; err == nil && !x.request.upgrade && len(bytes.TrimLeft(next, "\r\n")) == 0; next, err = x.peek() {
		x.consume(len(next))
	}
	if err != nil {
		x.endRequest(err)
		return false
	}
	switch x.awaitBehindUnread(x.headed); {
	case x.response.tunnel:
		return pass(x.app.conn, x.conn) != nil
	case !x.response.persistent:
		x.endRequest(x.discard())
	default: // the next request waits for the end of this response
		x.awaitBehindUnread(x.over)
	}
	return false
}

// awaitBehindUnread waits for an event while the client's further bytes cannot be read yet. If the client's stream
// ends behind them, that is passed on, because the app may be waiting for it.
func (x *exchange) awaitBehindUnread(event <-chan struct{}) {
	for x.clientError() == nil {
		select {
		case <-event:
			return
		case <-time.After(hangUpPoll):
		}
		if pending := x.poll(unix.POLLRDHUP); pending == unix.POLLRDHUP {
			x.endRequest(io.EOF)
		} else if pending != 0 {
			x.endRequest(unix.ECONNRESET)
		}
	}
	<-event
}

// endRequest passes the end of the client's stream on to the app.
func (x *exchange) endRequest(how error) {
	if isTimeout(how) { // set by endDirection
		return
	}
	x.record.clientLeft()
	x.mu.Lock()
	x.clientEnded = how
	app := x.app
	x.mu.Unlock()
	app.end(how)
}

func (x *exchange) respond(app *upstream) {
	defer close(x.over)
	defer x.endDirection()
	app, err := x.finalHead(app)
	last := err == nil && x.response.persistent && (x.request.last || x.server.retiring.Err() != nil)
	if last {
		x.response.head, x.response.persistent = withConnectionClose(x.response.head), false
	}
	var own *ownResponse
	if err == nil {
		own = x.replacement(app)
	}
	if x.response.tunnel {
		x.mu.Lock()
		x.directions++
		x.mu.Unlock()
	}
	if close(x.headed); err != nil {
		x.fail(app, err)
		return
	} else if own != nil {
		x.respondInstead(app, own)
		return
	}
	x.record.responded(x.response.status, x.response.tunnel || x.response.events)
	if x.response.grpcStatus != "" {
		x.record.gotGRPCStatus(x.response.grpcStatus)
	}
	rest := x.response.body
	if rest.kind == untilClose {
		x.resetOnClose(true)
	}
	err = copyBody(x.conn, app.conn, x.response.head, &rest)
	if err == nil || isWriteError(err) || err == io.EOF && rest.kind == untilClose {
		x.record.end(succeeded)
	} else {
		x.record.end(cutOff)
	}
	if x.kept = err == nil && x.response.persistent && x.awaitRequestEnd(app); x.kept {
		return
	}
	if err == nil && !last {
		_, err = app.peek() // waits for the app to close; further bytes belong to no response
	}
	if len(app.unread) > 0 { // an app that is blocked in a write may never read the rest of the request
		app.writeUntil(time.Now().Add(lingerTimeout))
	}
	switch {
	case isWriteError(err):
		x.abort(app)
	case rest.done(): // a reset could destroy the complete response
		x.closeWrite()
	default:
		x.end(err)
	}
}

// abort lets the request's goroutine deliver what the client had sent, and then reset the app's connection.
func (x *exchange) abort(app *upstream) {
	x.aborted = true
	x.record.clientLeft()
	app.writeUntil(time.Now().Add(lingerTimeout))
}

// finalHead forwards interim responses. It reads the head of the final one, and returns the connection that it came on.
func (x *exchange) finalHead(app *upstream) (*upstream, error) {
	for first := true; ; first = false {
		head, err := readHead(app.conn, plausibleResponse, errBadResponse)
		if first && len(head) == 0 && app.reused && x.request.repeatable() && x.clientError() == nil {
			if app, err = x.repeat(app); err == nil {
				continue
			}
		}
		if errors.Is(err, errHeadTooLarge) {
			err = errBadResponse
		}
		if err != nil {
			return app, err
		}
		app.backend.unanswered.answered()
		response, ok := parseResponse(head, x.request)
		if !ok || !response.body.accepts(app.unread) {
			return app, errBadResponse
		}
		if !response.interim {
			x.response = response
			return app, nil
		}
		if _, err := x.Write(response.head); err != nil {
			return app, writeError{err}
		}
	}
}

func (x *exchange) clientError() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.clientEnded
}

// repeat sends the request on a new connection, because the app has closed an idle one just as it was used.
func (x *exchange) repeat(old *upstream) (*upstream, error) {
	<-x.sent
	app, f := x.connect(false)
	if f != nil {
		return old, f
	} else if app == nil {
		return old, writeError{io.ErrClosedPipe}
	}
	old.close()
	x.pool.release(old.backend)
	_, _ = app.Write(x.request.head) // a failure shows as a missing response
	x.mu.Lock()
	x.app = app
	ended := x.clientEnded
	x.mu.Unlock()
	if ended != nil {
		app.end(ended)
	}
	return app, nil
}

// fail ends an exchange that has no final response.
func (x *exchange) fail(app *upstream, err error) {
	f, known := errors.AsType[*failure](err)
	switch ended := x.clientError(); {
	case isWriteError(err):
		x.abort(app)
		return
	case errors.Is(ended, errBadChunk):
		f = errBadRequest
	case ended != nil && !known: // the app has reacted to the client's own close
		x.end(err)
		return
	case !known:
		f = errNoResponse
	}
	app.close()
	x.record.proxyFailed(f)
	x.answer(f, x.request)
	x.closeWrite()
}

// awaitRequestEnd follows a complete response. It reports whether the request ends before the app closes or sends more.
func (x *exchange) awaitRequestEnd(app *upstream) bool {
	x.mu.Lock()
	select {
	case <-x.sent:
		x.mu.Unlock()
		return x.complete
	default:
		x.watching = true
		x.mu.Unlock()
	}
	_, _ = app.peek() // whatever it finds, the next peek finds again
	x.mu.Lock()
	x.watching = false
	x.mu.Unlock()
	app.readUntil(time.Time{})
	select {
	case <-x.sent:
		return x.complete
	case <-time.After(settleTimeout):
		return false
	}
}
