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
	afterSize
	inExtension
	inQuotes
	inEscape
	inData
	inDataEnd
	inTrailerStart
	inTrailerName
	inTrailerValue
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
		if b.state == inSizeStart {
			return false
		}
		b.state = afterSize
	case inTrailerStart:
		if c == '\r' {
			return endLine(atEnd)
		}
		b.state = inTrailerName
		return isNameByte(c)
	case inTrailerName:
		if c == ':' {
			b.state = inTrailerValue
		}
		return c == ':' || isNameByte(c)
	case inTrailerValue:
		if c == '\r' {
			return endLine(inTrailerStart)
		}
		return c != '\n' && c != 0
	}
	switch {
	case c != '\r', b.state == inQuotes, b.state == inEscape:
		return b.stepExtension(c)
	case b.left > 0:
		return endLine(inData)
	}
	return endLine(inTrailerStart)
}

// stepExtension accepts one byte between a chunk's size and the end of its line.
func (b *body) stepExtension(c byte) bool {
	switch {
	case b.state == afterSize && c != ';':
		return isBlank(c)
	case b.state == afterSize, b.state == inQuotes && c == '"':
		b.state = inExtension
	case b.state == inEscape, c == '"':
		b.state = inQuotes
	case b.state == inQuotes && c == '\\':
		b.state = inEscape
	}
	return c == '\t' || c >= ' ' && c != 0x7f
}

// accepts reports whether scan would succeed.
func (b *body) accepts(next []byte) bool {
	trial := *b
	_, err := trial.scan(next)
	return err == nil
}

// copyBody sends head and then the body, each piece as soon as it arrives. A failure of to is a writeError.
// It sends nothing if a malformed chunk has arrived with the head.
func copyBody(to io.Writer, from *conn, head []byte, b *body) error {
	if len(head) > 0 {
		n, err := b.scan(from.unread) // a small message takes one write
		if err != nil {
			return err
		}
		_, writeErr := to.Write(append(head, from.unread[:n]...))
		if from.consume(n); writeErr != nil {
			return writeError{writeErr}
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
