package proxy

import (
	"errors"
	"io"
	"strings"
)

var errBadChunk = errors.New("malformed chunked encoding")

// bodyKind is how a message's body is delimited (RFC 9112, section 6.3).
type bodyKind int

const (
	counted bodyKind = iota // by Content-Length, or empty
	chunked
	untilClose
)

type chunkState int

const (
	inSizeStart chunkState = iota
	inSize
	inExtension
	inData
	inDataEnd
	inTrailerStart
	inTrailer
	inLineFeed
	atEnd
)

// body finds the end of a message's body, without changing it.
type body struct {
	kind bodyKind
	left int64 // of the body, or of the chunk

	state, afterLine chunkState
}

func (b *body) done() bool {
	return b.kind == counted && b.left == 0 || b.kind == chunked && b.state == atEnd
}

// scan returns how many of the next bytes belong to the body. With an error, it is those before the malformed one.
func (b *body) scan(next []byte) (n int, err error) {
	switch b.kind {
	case untilClose:
		return len(next), nil
	case counted:
		return b.take(len(next)), nil
	}
	for n < len(next) && b.state != atEnd {
		if b.state == inData {
			if n += b.take(len(next) - n); b.left == 0 {
				b.state = inDataEnd
			}
		} else if b.step(next[n]) {
			n++
		} else {
			return n, errBadChunk
		}
	}
	return n, nil
}

func (b *body) take(available int) int {
	n := min(b.left, int64(available))
	b.left -= n
	return int(n)
}

// step accepts one byte outside a chunk's data. Lines must end with CRLF: if the app read a bare LF differently,
// a client could hide a request from the proxy.
func (b *body) step(c byte) bool {
	endLine := func(next chunkState) bool {
		b.state, b.afterLine = inLineFeed, next
		return c == '\r'
	}
	switch b.state {
	case inLineFeed:
		b.state = b.afterLine
		return c == '\n'
	case inDataEnd:
		return endLine(inSizeStart)
	case inSizeStart, inSize:
		if digit := strings.IndexByte("0123456789abcdefABCDEF", c); digit >= 0 {
			if digit > 15 {
				digit -= 6
			}
			fits := b.left < 1<<58
			b.state, b.left = inSize, b.left<<4|int64(digit)
			return fits
		}
		if b.state == inSizeStart || strings.IndexByte("; \t\r", c) < 0 {
			return false
		}
		b.state = inExtension
	}
	switch {
	case c != '\r':
		if b.state == inTrailerStart {
			b.state = inTrailer
		}
		return c != '\n'
	case b.state == inTrailerStart:
		return endLine(atEnd)
	case b.left > 0:
		return endLine(inData)
	}
	return endLine(inTrailerStart)
}

// copyBody sends head and then the body, each piece as soon as it arrives. A failure of to is a writeError.
func copyBody(to io.Writer, from *conn, head []byte, b *body) error {
	if len(head) > 0 {
		n, err := b.scan(from.unread) // a small message takes one write
		_, writeErr := to.Write(append(head, from.unread[:n]...))
		if from.consume(n); writeErr != nil {
			return writeError{writeErr}
		} else if err != nil {
			return err
		}
	}
	for !b.done() {
		next, err := from.peek()
		if err != nil {
			return err
		}
		n, err := b.scan(next)
		_, writeErr := to.Write(next[:n])
		if from.consume(n); writeErr != nil {
			return writeError{writeErr}
		} else if err != nil {
			return err
		}
	}
	return nil
}
