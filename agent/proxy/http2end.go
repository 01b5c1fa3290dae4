package proxy

import (
	"io"
	"slices"
	"time"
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
