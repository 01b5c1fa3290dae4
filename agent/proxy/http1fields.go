package proxy

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// field is one header.
type field struct {
	raw         string // one line with CRLF: as it was received, if that was well-formed
	name, value string // the name is in lower case
	folded      bool
}

// headScanner splits a head into headers, and repairs them as RFC 9112 allows in sections 2.2, 5.1 and 5.2.
type headScanner struct {
	text    strings.Builder // a copy of the head and then the names in lower case, so that all take one allocation
	rest    string
	badByte bool // NUL or a bare CR
	badName bool // white space before a colon was removed, or a line that is no header was skipped
}

// start returns the first line without its end.
func (s *headScanner) start(head []byte) string {
	s.text.Grow(len(head) + min(len(head), 512))
	s.text.Write(head)
	s.rest = s.text.String()
	s.badByte = strings.IndexByte(s.rest, 0) >= 0
	line, _ := s.line()
	return line
}

// line returns the next line without and with its end.
func (s *headScanner) line() (line, raw string) {
	raw = s.rest[:strings.IndexByte(s.rest, '\n')+1]
	line, s.rest = trimLineEnd(raw), s.rest[len(raw):]
	s.badByte = s.badByte || strings.IndexByte(line, '\r') >= 0
	return line, raw
}

func (s *headScanner) continues() bool { return s.rest != "" && isBlank(s.rest[0]) }

func (s *headScanner) unfold(line string) string {
	joined := []byte(line)
	for s.continues() {
		line, _ = s.line()
		joined = append(append(joined, ' '), trimBlanks(line)...)
	}
	return string(joined)
}

// next returns false after the last header.
func (s *headScanner) next() (field, bool) {
	for line, raw := s.line(); line != ""; line, raw = s.line() {
		folded := s.continues()
		if folded {
			line = s.unfold(line)
		}
		name := s.lowerName(line)
		gap, value, hasColon := strings.Cut(line[len(name):], ":")
		if name == "" || !hasColon || trimBlanks(gap) != "" {
			s.badName = true
			continue
		}
		if folded || gap != "" || len(raw) != len(line)+len("\r\n") {
			raw, s.badName = line[:len(name)]+":"+value+"\r\n", s.badName || gap != ""
		}
		return field{raw, name, trimBlanks(value), folded}, true
	}
	return field{}, false
}

// lowerName returns the name at the start of a line.
func (s *headScanner) lowerName(line string) string {
	name := make([]byte, 0, 64)
	for i := 0; i < len(line) && isNameByte(line[i]); i++ {
		c := line[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		name = append(name, c)
	}
	s.text.Write(name)
	return s.text.String()[s.text.Len()-len(name):]
}

// isNameByte allows more than a token does, but nothing that a receiver could trim or convert to a letter.
func isNameByte(c byte) bool { return ' ' < c && c < 0x7f && c != ':' }

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

func isToken(s string) bool { return httpguts.ValidHeaderFieldName(s) }

func trimBlanks(s string) string {
	for s != "" && isBlank(s[0]) {
		s = s[1:]
	}
	for s != "" && isBlank(s[len(s)-1]) {
		s = s[:len(s)-1]
	}
	return s
}

// splitHead returns the first line of a valid head without its end, and the headers, which can be read once.
func splitHead(head []byte) (first string, fields iter.Seq[field]) {
	s := new(headScanner)
	return s.start(head), func(yield func(field) bool) {
		for h, more := s.next(); more && yield(h); {
			h, more = s.next()
		}
	}
}

// withoutFields overwrites a valid head. The result lacks the named headers and the empty line.
func withoutFields(head []byte, names ...string) []byte {
	first, fields := splitHead(head)
	out := appendLine(head[:0], first)
	for h := range fields {
		if !slices.Contains(names, h.name) {
			out = append(out, h.raw...)
		}
	}
	return out
}

// framing collects the headers that delimit a message and decide whether its connection is kept (RFC 9112, section 6).
type framing struct {
	length                  int64
	hasLength, hasCoding    bool
	badLength, badCoding    bool
	hasChunked, endsChunked bool
	close, keepAlive        bool
}

// add returns the line to forward, which is empty for a repeated length.
func (f *framing) add(h field) string {
	switch h.name {
	case "content-length":
		return f.addLengths(h)
	case "transfer-encoding":
		f.addCodings(h.value)
	case "connection":
		f.close, f.keepAlive = f.close || hasToken(h.value, "close"), f.keepAlive || hasToken(h.value, "keep-alive")
	}
	return h.raw
}

func (f *framing) addLengths(h field) string {
	repeated := f.hasLength
	for value := range strings.SplitSeq(h.value, ",") {
		n, err := strconv.ParseUint(trimBlanks(value), 10, 63)
		if err != nil || f.hasLength && f.length != int64(n) {
			f.badLength = true
		}
		f.length, f.hasLength = int64(n), true
	}
	if repeated {
		return ""
	}
	if first, _, isList := strings.Cut(h.raw, ","); isList {
		return first + "\r\n"
	}
	return h.raw
}

// redundantCoding reports whether a response's Transfer-Encoding header adds nothing. In RFC 2616, identity means no coding.
// An app that relays another server's headers repeats chunked.
func (f *framing) redundantCoding(value string) bool {
	return strings.EqualFold(value, "identity") || f.endsChunked && strings.EqualFold(value, "chunked")
}

func (f *framing) addCodings(list string) {
	for coding := range strings.SplitSeq(list, ",") {
		name, parameters, hasParameters := strings.Cut(coding, ";")
		name = trimBlanks(name)
		f.endsChunked = strings.EqualFold(name, "chunked")
		openQuote := strings.Count(parameters, `"`)%2 != 0 || strings.Contains(parameters, `\`) // it could include the next coding
		if !isToken(name) || openQuote || f.endsChunked && (f.hasChunked || hasParameters) {
			f.badCoding = true
		}
		f.hasCoding, f.hasChunked = true, f.hasChunked || f.endsChunked
	}
}

// body returns false if the headers can be read in more than one way. Without any, the body is of the given kind.
func (f *framing) body(version string, otherwise bodyKind) (b body, ok bool) {
	switch {
	case f.badCoding, f.hasCoding && version == "HTTP/1.0":
		return b, false
	case f.endsChunked:
		return body{kind: chunked}, true
	case f.hasCoding:
		return body{kind: untilClose}, otherwise == untilClose
	case f.hasLength:
		return body{left: f.length}, !f.badLength
	}
	return body{kind: otherwise}, true
}

func (f *framing) persistent(version string) bool {
	return !f.close && (version != "HTTP/1.0" || f.keepAlive)
}
