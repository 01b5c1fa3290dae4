package proxy

import "golang.org/x/net/http2"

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
