package proxy

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	defaultWindow = 65535
	maxWindow     = 1<<31 - 1
	maxFrameBytes = 16 << 10

	// The connection windows bound the data that the proxy holds. The client's is larger because a client may
	// send defaultWindow on each stream before any app has accepted it.
	clientWindow = 16 << 20
	appWindow    = 2 << 20
	// maxUnsentBytes ends a connection whose peer provokes frames without reading them.
	maxUnsentBytes = 32 << 20
	maxSpareBytes  = 128 << 10 // of a write buffer that is kept for reuse
)

// peer is one HTTP/2 connection of a session: to the client, or to the app. Frames are written into a buffer,
// which cannot fail, and a goroutine sends that.
type peer struct {
	session *http2Session
	backend *backend // nil: the client

	framer      *http2.Framer // only writes
	out         bytes.Buffer
	wake        chan struct{}
	encoder     *hpack.Encoder
	encoded     bytes.Buffer
	closed      bool
	halfClosed  bool // nothing more is sent, but frames are still received
	writeFailed bool

	streams map[uint32]*streamEnd
	blocked []*streamEnd // by sendWindow
	history streamHistory

	sendWindow, receiveWindow         int64
	initialSend, initialReceive, size int64           // windows: of new streams, and of the connection
	unreturned                        int64           // received bytes that have left the proxy since the last window update
	borrowed                          map[*peer]int64 // data in out, by the connection whose window it has used

	// Of a connection to the app:
	ready                bool // its settings have arrived
	draining             bool
	pending              []*stream // until it is ready
	assigned, maxStreams int
	nextID               uint32
}

func (s *http2Session) newPeer(b *backend) *peer {
	p := &peer{
		session: s, backend: b, wake: make(chan struct{}, 1), streams: map[uint32]*streamEnd{}, borrowed: map[*peer]int64{},
		sendWindow: defaultWindow, initialSend: defaultWindow, initialReceive: defaultWindow, maxStreams: maxStreams, nextID: 1,
	}
	p.framer, p.encoder = http2.NewFramer(&p.out, nil), hpack.NewEncoder(&p.encoded)
	settings := []http2.Setting{{ID: http2.SettingMaxHeaderListSize, Val: maxHeadBytes}}
	if b == nil {
		p.size, settings = clientWindow, append(settings, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: maxStreams})
	} else {
		p.out.WriteString(http2.ClientPreface)
		p.size, p.initialReceive = appWindow, min(defaultWindow, s.front.initialSend)
		settings = append(settings, http2.Setting{ID: http2.SettingEnablePush}, http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(p.initialReceive)})
	}
	p.receiveWindow = p.size
	p.wrote(p.framer.WriteSettings(settings...))
	p.wrote(p.framer.WriteWindowUpdate(0, uint32(p.size-defaultWindow)))
	return p
}

// wrote follows each frame. The framer fails only for a frame that the protocol forbids, which is a bug here.
func (p *peer) wrote(err error) {
	if !p.closed && (err != nil || p.out.Len() > maxUnsentBytes) {
		p.session.server.failures.add(errFlood)
		p.session.conn.close()
		p.close()
	}
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// close ends the connection after what has been written.
func (p *peer) close() {
	p.closed, p.draining = true, true
	p.wrote(nil)
}

// closeWrite ends the sending direction after what has been written.
func (p *peer) closeWrite() {
	if !p.halfClosed {
		p.halfClosed = true
		p.wrote(nil)
	}
}

func (p *peer) goAway(lastID uint32, code http2.ErrCode) {
	p.wrote(p.framer.WriteGoAway(lastID, code, nil))
}

func (p *peer) reset(id uint32, code http2.ErrCode) {
	p.history.highestReset = max(p.history.highestReset, id)
	p.wrote(p.framer.WriteRSTStream(id, code))
}

func (p *peer) headers(id uint32, fields []hpack.HeaderField, end bool) {
	p.encoded.Reset()
	for _, f := range fields {
		_ = p.encoder.WriteField(f) // into a buffer
	}
	n := min(p.encoded.Len(), maxFrameBytes)
	p.wrote(p.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndStream: end, EndHeaders: n == p.encoded.Len(), BlockFragment: p.encoded.Next(n)}))
	for p.encoded.Len() > 0 {
		block := p.encoded.Next(maxFrameBytes)
		p.wrote(p.framer.WriteContinuation(id, p.encoded.Len() == 0, block))
	}
}

// giveBack reopens the connection's window for bytes that the proxy no longer holds.
func (p *peer) giveBack(n int64) {
	if p.unreturned += n; p.unreturned > 0 && p.receiveWindow < p.size*3/4 {
		p.wrote(p.framer.WriteWindowUpdate(0, uint32(p.unreturned)))
		p.receiveWindow, p.unreturned = p.receiveWindow+p.unreturned, 0
	}
}

func (p *peer) takePending() []*stream {
	pending := p.pending
	p.pending = nil
	return pending
}

// writeTo sends frames until the peer is closed. After an error it drops them, and the reader ends the connection.
func (p *peer) writeTo(c *conn) {
	s, borrowed := p.session, map[*peer]int64{}
	var sending bytes.Buffer
	for closed, halfClosed := false, false; !closed; {
		<-p.wake
		open := !halfClosed
		s.locked(func() {
			sending, p.out, closed, halfClosed = p.out, sending, p.closed, p.halfClosed
			borrowed, p.borrowed = p.borrowed, borrowed
		})
		if open {
			if _, err := c.Write(sending.Bytes()); err != nil {
				s.locked(func() { p.writeFailed = true })
			}
			if halfClosed {
				c.closeWrite()
			}
		}
		if sending.Reset(); sending.Cap() > maxSpareBytes {
			sending = bytes.Buffer{}
		}
		if len(borrowed) > 0 {
			s.locked(func() {
				for source, n := range borrowed {
					source.giveBack(n)
				}
			})
			clear(borrowed)
		}
	}
	c.closeWrite()
	c.readUntil(time.Now().Add(lingerTimeout))
}

// violation returns the error code if the peer has broken the protocol.
func violation(err error) (http2.ErrCode, bool) {
	if errors.Is(err, http2.ErrFrameTooLarge) {
		return http2.ErrCodeFrameSize, true
	}
	code, ok := errors.AsType[http2.ConnectionError](err)
	return http2.ErrCode(code), ok
}

// readFrom handles frames until the connection fails.
func (p *peer) readFrom(c *conn) error {
	framer := http2.NewFramer(nil, c)
	framer.ReadMetaHeaders, framer.MaxHeaderListSize = hpack.NewDecoder(4096, nil), maxHeadBytes
	framer.SetMaxReadFrameSize(maxFrameBytes)
	framer.SetReuseFrames()
	for {
		f, err := framer.ReadFrame()
		p.session.locked(func() {
			if malformed, ok := errors.AsType[http2.StreamError](err); ok {
				err = nil
				p.refuse(malformed.StreamID, malformed.Code)
			} else if err == nil && !p.closed {
				if !p.ready && p.backend != nil {
					c.readUntil(time.Time{})
				}
				err = p.handle(f)
			}
		})
		if err != nil {
			return err
		}
	}
}

// refuse resets a stream on which the peer has broken the protocol, at both ends.
func (p *peer) refuse(id uint32, code http2.ErrCode) {
	if p.closed {
		return
	}
	if p.reset(id, code); p.backend == nil {
		p.session.server.failures.add(errBadRequest.withoutResponse())
		p.session.lastID = max(p.session.lastID, id)
		p.history.highestOpened = max(p.history.highestOpened, id)
	}
	if e := p.streams[id]; e != nil && p.backend != nil {
		e.stream.fail(errBadResponse)
	} else if e != nil {
		e.receiveReset(code)
	}
}

func (p *peer) handle(f http2.Frame) error {
	s, e := p.session, p.streams[f.Header().StreamID]
	if _, settings := f.(*http2.SettingsFrame); !p.ready && !settings {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	if e == nil && p == s.front && f.Header().StreamID != 0 {
		if err := p.receiveWithoutStream(f); err != nil {
			return err
		}
	}
	switch f := f.(type) {
	case *http2.SettingsFrame:
		return p.applySettings(f)
	case *http2.PingFrame:
		if !f.IsAck() {
			p.wrote(p.framer.WritePing(true, f.Data))
		}
	case *http2.GoAwayFrame:
		if p.backend != nil {
			s.appGoesAway(p, f.LastStreamID)
		}
	case *http2.WindowUpdateFrame:
		return p.openWindow(f, e)
	case *http2.RSTStreamFrame:
		if e != nil {
			e.receiveReset(f.ErrCode)
		}
	case *http2.MetaHeadersFrame:
		return p.receiveHeaders(f, e)
	case *http2.DataFrame:
		return p.receiveData(f, e)
	case *http2.PushPromiseFrame:
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	return nil
}

func (p *peer) receiveHeaders(f *http2.MetaHeadersFrame, e *streamEnd) error {
	if e != nil { // a response or trailers; Go's server sends some of these if a handler sets them
		f.Fields = slices.DeleteFunc(f.Fields, connectionSpecific)
	}
	switch {
	case e == nil:
	case e.received:
		p.refuse(f.StreamID, http2.ErrCodeStreamClosed)
	case f.Truncated || !e.checkHeaders(f):
		p.refuse(f.StreamID, http2.ErrCodeProtocol)
	default:
		e.receive(frame{fields: append([]hpack.HeaderField{}, f.Fields...), end: f.StreamEnded()})
	}
	if p.session.headerBytes > maxQueuedHeaderBytes {
		return http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
	}
	return nil
}

func (p *peer) receiveData(f *http2.DataFrame, e *streamEnd) error {
	length := int64(f.Length)
	if p.receiveWindow -= length; p.receiveWindow < 0 {
		return http2.ConnectionError(http2.ErrCodeFlowControl)
	}
	switch {
	case e == nil:
	case e.received:
		p.refuse(f.StreamID, http2.ErrCodeStreamClosed)
	case length > e.receiveWindow:
		p.refuse(f.StreamID, http2.ErrCodeFlowControl)
	case !e.message.data(len(f.Data()), f.StreamEnded()):
		p.refuse(f.StreamID, http2.ErrCodeProtocol)
	default:
		e.receiveWindow -= length
		length -= int64(len(f.Data())) // only the padding is free at once
		e.receive(frame{data: f.Data(), end: f.StreamEnded()})
	}
	p.giveBack(length)
	return nil
}

func (p *peer) openWindow(f *http2.WindowUpdateFrame, e *streamEnd) error {
	switch {
	case f.StreamID == 0:
		if p.sendWindow += int64(f.Increment); p.sendWindow > maxWindow {
			return http2.ConnectionError(http2.ErrCodeFlowControl)
		}
		for len(p.blocked) > 0 && p.sendWindow > 0 {
			e, p.blocked = p.blocked[0], p.blocked[1:]
			e.blocked = false
			e.flush()
		}
	case e == nil:
	case e.sendWindow+int64(f.Increment) > maxWindow:
		p.refuse(f.StreamID, http2.ErrCodeFlowControl)
	default:
		e.openWindow(int64(f.Increment))
	}
	return nil
}

func (p *peer) applySettings(f *http2.SettingsFrame) error {
	if f.IsAck() {
		return nil
	}
	initial := p.initialSend
	err := f.ForeachSetting(func(s http2.Setting) error {
		switch s.ID {
		case http2.SettingInitialWindowSize:
			initial = int64(s.Val)
		case http2.SettingMaxConcurrentStreams:
			p.maxStreams = int(min(s.Val, math.MaxInt32))
		case http2.SettingHeaderTableSize:
			p.encoder.SetMaxDynamicTableSize(s.Val)
		}
		return s.Valid()
	})
	if err != nil {
		return err
	}
	p.wrote(p.framer.WriteSettingsAck())
	if change := initial - p.initialSend; change != 0 {
		p.initialSend = initial
		for _, e := range p.streams {
			if e.sendWindow+change > maxWindow {
				return http2.ConnectionError(http2.ErrCodeFlowControl)
			}
			e.openWindow(change)
		}
	}
	if !p.ready {
		p.ready = true
		p.session.appReady(p)
	}
	return nil
}
