package proxy

import (
	"errors"
	"fmt"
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
	inTrailerIndent
	inTrailerName
	afterTrailerName
	inTrailerValue
	inLineFeed
	atEnd
)

// body finds the end of a message's body. It repairs chunk framing, and never changes the content.
type body struct {
	kind     bodyKind
	left     int64 // of the body, or of the chunk
	response bool  // see framing.response

	state, afterLine chunkState
	hasTrailer       bool
}

func (b *body) done() bool {
	return b.kind == counted && b.left == 0 || b.kind == chunked && b.state == atEnd
}

// scan returns how many of the next bytes belong to the body, and what to forward for them.
// With an error, it is those before the malformed one.
func (b *body) scan(next []byte) (forward []byte, n int, err error) {
	switch b.kind {
	case untilClose:
		return next, len(next), nil
	case counted:
		n = b.take(len(next))
		return next[:n], n, nil
	}
	unchanged := 0 // next[unchanged:n] follows forward
	for n < len(next) && b.state != atEnd && err == nil {
		if b.state == inData {
			if n += b.take(len(next) - n); b.left == 0 {
				b.state = inDataEnd
			}
			continue
		}
		switch v := b.step(next[n]); {
		case v.refused:
			err = errBadChunk
		case v.replaced:
			forward = append(append(forward, next[unchanged:n]...), v.with...)
			n++
			unchanged = n
		default:
			n++
		}
	}
	if len(forward) == 0 {
		return next[unchanged:n], n, err
	}
	return append(forward, next[unchanged:n]...), n, err
}

func (b *body) take(available int) int {
	n := min(b.left, int64(available))
	b.left -= n
	return int(n)
}

// verdict is what happens to one byte of chunk framing. By default it is forwarded.
type verdict struct {
	refused, replaced bool
	with              string
}

func forwardIf(ok bool) verdict   { return verdict{refused: !ok} }
func replace(with string) verdict { return verdict{replaced: true, with: with} }

// step takes one byte outside a chunk's data.
func (b *body) step(c byte) verdict {
	switch b.state {
	case inLineFeed:
		if c == '\r' && b.response {
			return replace("")
		}
		b.state = b.afterLine
		return forwardIf(c == '\n')
	case inDataEnd:
		return b.endLine(c, inSizeStart)
	case inSizeStart, inSize:
		if digit := strings.IndexByte("0123456789abcdefABCDEF", c); digit >= 0 {
			if digit > 15 {
				digit -= 6
			}
			fits := b.left < 1<<58
			b.state, b.left = inSize, b.left<<4|int64(digit)
			return forwardIf(fits)
		}
		if b.state == inSizeStart {
			return verdict{replaced: true, refused: !b.response || !isBlank(c) && c != '+'}
		}
		b.state = afterSize
	case inTrailerStart, inTrailerIndent:
		return b.stepTrailerStart(c)
	case inTrailerName, afterTrailerName:
		return b.stepTrailerName(c)
	case inTrailerValue:
		if isLineEnd(c) {
			return b.endLine(c, inTrailerStart)
		}
		return verdict{replaced: c == 0, with: " "}
	}
	switch {
	case !isLineEnd(c):
		return b.stepExtension(c)
	case b.state == inQuotes, b.state == inEscape: // some parsers read on until the closing quote
		return forwardIf(false)
	case b.left > 0:
		return b.endLine(c, inData)
	}
	return b.endLine(c, inTrailerStart)
}

func isLineEnd(c byte) bool { return c == '\r' || c == '\n' }

// endLine takes the first byte of a line's end. A request's lines must end with CRLF: if a load balancer
// has read a bare LF differently, a client could hide a request from it.
func (b *body) endLine(c byte, next chunkState) verdict {
	if c == '\n' && b.response {
		b.state = next
		return replace("\r\n")
	}
	b.state, b.afterLine = inLineFeed, next
	return forwardIf(c == '\r')
}

// stepExtension takes one byte between a chunk's size and the end of its line.
func (b *body) stepExtension(c byte) verdict {
	switch {
	case b.state == afterSize && c != ';':
		return forwardIf(isBlank(c))
	case c < ' ' && c != '\t', c == 0x7f:
		return replace("")
	case b.state == afterSize, b.state == inQuotes && c == '"':
		b.state = inExtension
	case b.state == inEscape, c == '"':
		b.state = inQuotes
	case b.state == inQuotes && c == '\\':
		b.state = inEscape
	}
	return verdict{}
}

// insert adds text before a byte, which is then read in the given state.
func (b *body) insert(text string, state chunkState, c byte) verdict {
	b.state = state
	v := b.step(c)
	if !v.replaced {
		v.with = string([]byte{c})
	}
	return verdict{refused: v.refused, replaced: true, with: text + v.with}
}

// stepTrailerStart takes one byte before the first visible one of a line.
func (b *body) stepTrailerStart(c byte) verdict {
	switch indented := b.state == inTrailerIndent; {
	case isBlank(c):
		b.state = inTrailerIndent
		return replace("")
	case isLineEnd(c) && indented, c == ':' && !indented && !b.response: // some parsers end the message at a line of blanks
		return forwardIf(false)
	case isLineEnd(c):
		return b.endLine(c, atEnd)
	case indented && b.hasTrailer: // the previous line has been sent, so the fold stays
		if c < ' ' || c > '~' { // a receiver could trim it, and see a line of blanks
			return forwardIf(false)
		}
		return b.insert(" ", inTrailerValue, c)
	}
	if b.state, b.hasTrailer = inTrailerName, true; c == ':' {
		return replace("%3A")
	}
	return b.stepTrailerName(c)
}

// stepTrailerName takes one byte up to a trailer's colon. In a request, a line without one could be the start of the next request.
func (b *body) stepTrailerName(c byte) verdict {
	switch {
	case c == ':':
		b.state = inTrailerValue
	case isBlank(c):
		b.state = afterTrailerName
		return replace("")
	case isLineEnd(c), b.state == afterTrailerName:
		if !b.response {
			return forwardIf(false)
		}
		return b.insert(": ", inTrailerValue, c)
	case c < ' ' || c > '~':
		return replace(fmt.Sprintf("%%%02X", c))
	}
	return verdict{}
}

// accepts reports whether scan would succeed.
func (b *body) accepts(next []byte) bool {
	trial := *b
	_, _, err := trial.scan(next)
	return err == nil
}

// copyBody sends head and then the body, each piece as soon as it arrives. A failure of to is a writeError.
// It sends nothing if a malformed chunk has arrived with the head.
func copyBody(to io.Writer, from *conn, head []byte, b *body) error {
	if len(head) > 0 {
		forward, n, err := b.scan(from.unread) // a small message takes one write
		if err != nil {
			return err
		}
		_, writeErr := to.Write(append(head, forward...))
		if from.consume(n); writeErr != nil {
			return writeError{writeErr}
		}
	}
	for !b.done() {
		next, err := from.peek()
		if err != nil {
			return err
		}
		forward, n, err := b.scan(next)
		_, writeErr := to.Write(forward)
		if from.consume(n); writeErr != nil {
			return writeError{writeErr}
		} else if err != nil {
			return err
		}
	}
	return nil
}
