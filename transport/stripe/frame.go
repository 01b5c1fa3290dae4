package stripe

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"sync"
)

// Every frame starts with this header. Numbers are big endian.
//
//	 0  type
//	 1  QUIC stream ID on the primary connection (8)
//	 9  value (8)
//	17  payload length (4)
//	21  subflows that the sender wants (2)
//	23  subflows that the sender accepts (2)
//	25  the sender's packet loss, in units of 1/65535 (2)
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

	headerBytes  = 27
	segmentBytes = 64 << 10 // largest payload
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
	buf    []byte  // room for the header, then the payload
	pooled *[]byte // nil for small frames
}

// pools holds buffers by size class: class n has room for a payload of 2^n bytes.
var pools [17]sync.Pool

func sizeClass(payloadBytes int) int { return bits.Len(uint(payloadBytes - 1)) }

func newFrame(h header, payloadBytes int) frame {
	if payloadBytes < minStripedBytes {
		return frame{header: h, buf: make([]byte, headerBytes+payloadBytes)}
	}
	class := sizeClass(payloadBytes)
	buf, ok := pools[class].Get().(*[]byte)
	if !ok {
		buf = new(make([]byte, headerBytes+1<<class))
	}
	return frame{h, (*buf)[:headerBytes+payloadBytes], buf}
}

func (f frame) payload() []byte { return f.buf[headerBytes:] }

func (f frame) release() {
	if f.pooled != nil {
		pools[sizeClass(len(f.payload()))].Put(f.pooled)
	}
}

// write sends the frame and releases it.
func (f frame) write(w io.Writer, st status) error {
	f.buf[0] = f.kind
	binary.BigEndian.PutUint64(f.buf[1:], uint64(f.stream))
	binary.BigEndian.PutUint64(f.buf[9:], uint64(f.value))
	binary.BigEndian.PutUint32(f.buf[17:], uint32(len(f.payload())))
	binary.BigEndian.PutUint16(f.buf[21:], st.wanted)
	binary.BigEndian.PutUint16(f.buf[23:], st.limit)
	binary.BigEndian.PutUint16(f.buf[25:], st.loss)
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
	h := header{b[0], int64(be.Uint64(b[1:])), int64(be.Uint64(b[9:])), status{be.Uint16(b[21:]), be.Uint16(b[23:]), be.Uint16(b[25:])}}
	size := be.Uint32(b[17:])
	if h.kind < frameData || h.kind > frameAck || h.value < 0 || h.value > maxValue || size > segmentBytes || (size > 0) != (h.kind == frameData) {
		return frame{}, fmt.Errorf("%w: header %x", errProtocol, b)
	}
	f := newFrame(h, int(size))
	_, err := io.ReadFull(r, f.payload())
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return f, err
}
