package stripe

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Every frame starts with this header. Numbers are big endian.
//
//	 0  type
//	 1  QUIC stream ID on the primary connection (8)
//	 9  value (8)
//	17  payload length (2)
//	19  subflows that the sender wants (2)
//	21  subflows that the sender accepts (2)
//	23  the sender's packet loss, in units of 1/65535 (2)
//
//	type    sent on             value
//	data    primary or subflow  stream offset of the payload
//	credit  primary             bytes that the application has read
//	fin     primary             total length of the stream
//	ack     subflow             payload bytes received on this subflow since the last ack
const (
	frameData = iota + 1
	frameCredit
	frameFin
	frameAck

	headerBytes  = 25
	segmentBytes = 32 << 10 // largest payload
	// Smaller writes stay on the primary connection, where they do not wait behind bulk data.
	minStripedBytes = 8 << 10
	maxValue        = 1 << 62
)

var errProtocol = errors.New("invalid frame on a striped connection")

// status is what each frame reports about its sender.
type status struct{ wanted, limit, loss uint16 }

type header struct {
	kind   byte
	stream int64
	value  int64
	status
}

// frame owns its buffer until release.
type frame struct {
	header
	buf []byte // room for the header, then the payload
}

// Buffers are pooled in two sizes.
type (
	halfBuffer [headerBytes + segmentBytes/2]byte
	fullBuffer [headerBytes + segmentBytes]byte
)

var (
	halfBuffers = sync.Pool{New: func() any { return new(halfBuffer) }}
	fullBuffers = sync.Pool{New: func() any { return new(fullBuffer) }}
)

func newFrame(h header, payloadBytes int) frame {
	switch size := headerBytes + payloadBytes; {
	case payloadBytes < segmentBytes/8:
		return frame{h, make([]byte, size)}
	case size <= len(halfBuffer{}):
		return frame{h, halfBuffers.Get().(*halfBuffer)[:size]}
	default:
		return frame{h, fullBuffers.Get().(*fullBuffer)[:size]}
	}
}

func (f frame) payload() []byte { return f.buf[headerBytes:] }

func (f frame) release() {
	switch buf := f.buf[:cap(f.buf)]; len(buf) {
	case len(halfBuffer{}):
		halfBuffers.Put((*halfBuffer)(buf))
	case len(fullBuffer{}):
		fullBuffers.Put((*fullBuffer)(buf))
	}
}

// write sends the frame and releases it.
func (f frame) write(w io.Writer, st status) error {
	f.buf[0] = f.kind
	binary.BigEndian.PutUint64(f.buf[1:], uint64(f.stream))
	binary.BigEndian.PutUint64(f.buf[9:], uint64(f.value))
	binary.BigEndian.PutUint16(f.buf[17:], uint16(len(f.payload())))
	binary.BigEndian.PutUint16(f.buf[19:], st.wanted)
	binary.BigEndian.PutUint16(f.buf[21:], st.limit)
	binary.BigEndian.PutUint16(f.buf[23:], st.loss)
	if _, err := w.Write(f.buf); err != nil {
		return err
	}
	f.release()
	return nil
}

// readFrame returns io.EOF only between two frames.
func readFrame(r io.Reader) (frame, error) {
	var b [headerBytes]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return frame{}, err
	}
	be := binary.BigEndian
	h := header{b[0], int64(be.Uint64(b[1:])), int64(be.Uint64(b[9:])), status{be.Uint16(b[19:]), be.Uint16(b[21:]), be.Uint16(b[23:])}}
	size := int(be.Uint16(b[17:]))
	if h.kind < frameData || h.kind > frameAck || h.value < 0 || h.value > maxValue || size > segmentBytes || (size > 0) != (h.kind == frameData) {
		return frame{}, fmt.Errorf("%w: header %x", errProtocol, b)
	}
	f := newFrame(h, size)
	_, err := io.ReadFull(r, f.payload())
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return f, err
}
