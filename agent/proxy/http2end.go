package proxy

import (
	"io"
	"slices"
	"time"

	"golang.org/x/net/http2"
)

// clientEnd is the state of a session whose client has closed or half-closed its connection. As on a direct connection,
// the app first gets what the client had sent, then the end of the stream, and may still answer.
type clientEnd struct {
	gone      bool // the client cannot receive either
	overdue   bool // data that the app's flow control holds up is dropped
	delivered bool
	done      chan struct{} // closed when the session is over
	over      bool
}

// clientEnded follows the error that has ended reading from the client. It returns when the session is over.
func (s *http2Session) clientEnded(err error) {
	end := &clientEnd{gone: err != io.EOF, done: make(chan struct{})}
	s.locked(func() {
		if s.ending, s.leaving = end, true; s.front.writeFailed {
			end.gone = true
		}
		for _, e := range s.front.streams {
			e.stream.record.clientLeft()
		}
		if code, ok := violation(err); ok {
			s.server.failures.add(errFlood)
			s.front.goAway(s.lastID, code)
			end.delivered = true
		}
	})
	defer time.AfterFunc(lingerTimeout, func() { s.locked(func() { end.overdue = true }) }).Stop()
	defer time.AfterFunc(halfClosedTimeout, func() { s.locked(func() { end.gone = true }) }).Stop()
	<-end.done
}

// passOnEnd runs after each event of a session whose client has ended.
func (s *http2Session) passOnEnd() {
	end := s.ending
	if end.delivered = end.delivered || !s.hasUndelivered(); end.over || !end.delivered {
		return
	}
	if !end.gone && !s.front.writeFailed && len(s.apps) > 0 && len(s.front.streams) > 0 {
		for _, app := range s.apps {
			app.closeWrite()
		}
		return
	}
	end.over = true
	s.front.close()
	for _, app := range slices.Clone(s.apps) {
		app.close()
	}
	for _, e := range s.front.streams {
		e.other.close()
		e.close()
	}
	close(end.done)
}

// hasUndelivered reports whether a stream has frames that are still to be written to the app.
func (s *http2Session) hasUndelivered() bool {
	for _, e := range s.front.streams {
		if app := e.other; !app.closed && len(app.queue) > 0 && (app.id == 0 || !s.ending.overdue) {
			return true
		}
	}
	return slices.ContainsFunc(s.apps, func(app *peer) bool { return len(app.pending) > 0 })
}

// streamHistory gives the state of streams that are not open (RFC 9113, section 5.1), without a record for each.
type streamHistory struct {
	highestOpened uint32 // by the peer, including refused streams
	// highestReset is the highest stream that the proxy has reset. Frames may still be in flight on such a stream, and must be
	// ignored. The RFC allows that for any closed stream, so it applies to all lower ones.
	highestReset uint32
}

func (h *streamHistory) idle(id uint32) bool { return id%2 == 0 || id > h.highestOpened }

// receiveWithoutStream handles the client's frame for an idle or closed stream, apart from flow control.
func (p *peer) receiveWithoutStream(f http2.Frame) error {
	const forbidden = http2.ConnectionError(http2.ErrCodeProtocol)
	id := f.Header().StreamID
	idle := p.history.idle(id)
	if !idle && id <= p.history.highestReset {
		return nil
	}
	switch f := f.(type) {
	case *http2.MetaHeadersFrame:
		if !idle || id%2 == 0 {
			return forbidden
		}
		p.history.highestOpened = id
		p.session.open(f)
	case *http2.DataFrame:
		if idle {
			return forbidden
		}
		p.reset(id, http2.ErrCodeStreamClosed)
	case *http2.RSTStreamFrame, *http2.WindowUpdateFrame:
		if idle {
			return forbidden
		}
	case *http2.PriorityFrame:
		if idle && f.StreamDep == id { // RFC 7540, section 5.3.1; an idle stream cannot be reset
			return forbidden
		}
	}
	return nil
}
