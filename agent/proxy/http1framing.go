package proxy

import (
	"strconv"
	"strings"
)

const noLength = -1

// parseLength also reads "+2" and "2.0". It returns noLength for what is no whole number.
func parseLength(text string) (n int64, plain bool) {
	digits, fraction, _ := strings.Cut(strings.TrimPrefix(text, "+"), ".")
	length, err := strconv.ParseUint(digits, 10, 63)
	if err != nil || strings.Trim(fraction, "0") != "" {
		return noLength, false
	}
	return int64(length), digits == text
}

// lengths collects the values of Content-Length, in either version of HTTP.
type lengths struct {
	length      int64 // may be noLength
	hasLength   bool
	sloppy      bool // a value is not only digits
	conflicting bool
}

// addLengths returns the value to forward, which is empty if it is repeated or no number.
func (l *lengths) addLengths(list string) (forward string) {
	for value := range strings.SplitSeq(list, ",") {
		value = trimBlanks(value)
		n, plain := parseLength(value)
		switch l.sloppy = l.sloppy || !plain; {
		case value == "":
		case l.hasLength:
			l.conflicting = l.conflicting || n != l.length
		default:
			if l.length, l.hasLength = n, true; plain {
				forward = value
			} else if n != noLength {
				forward = strconv.FormatInt(n, 10)
			}
		}
	}
	return forward
}

func (l *lengths) counted() bool { return l.hasLength && l.length != noLength }

func isFramingHeader(name string) bool {
	return name == "content-length" || name == "transfer-encoding"
}

// framing collects the headers that delimit a message and decide whether its connection is kept (RFC 9112, section 6).
type framing struct {
	lengths
	// response allows more repairs. A request may have passed a load balancer that has delimited it differently.
	response                bool
	hasCoding, badCoding    bool
	hasChunked, endsChunked bool
	close, keepAlive        bool
}

// add returns the line to forward, which is empty if the header adds nothing.
func (f *framing) add(h field) string {
	var value string
	switch h.name {
	case "content-length":
		value = f.addLengths(h.value)
	case "transfer-encoding":
		value = f.addCodings(h.value)
	case "connection":
		f.close, f.keepAlive = f.close || hasToken(h.value, "close"), f.keepAlive || hasToken(h.value, "keep-alive")
		return h.raw
	default:
		return h.raw
	}
	switch value {
	case "":
		return ""
	case h.value:
		return h.raw
	}
	return h.with(value)
}

// redundantCoding reports whether a coding adds nothing. In RFC 2616, identity means no coding.
// An app that relays another server's headers repeats chunked.
func (f *framing) redundantCoding(coding string) bool {
	if !f.response {
		return coding == "" && !f.hasChunked
	}
	return coding == "" || strings.EqualFold(coding, "identity") || f.endsChunked && strings.EqualFold(coding, "chunked")
}

// addCodings returns the list without redundant codings.
func (f *framing) addCodings(list string) string {
	f.hasCoding = f.hasCoding || !f.response // a request must then end with chunked
	kept := make([]string, 0, 2)
	for coding := range strings.SplitSeq(list, ",") {
		if f.redundantCoding(trimBlanks(coding)) {
			continue
		}
		kept = append(kept, coding)
		name, parameters, hasParameters := strings.Cut(coding, ";")
		name = trimBlanks(name)
		f.endsChunked = strings.EqualFold(name, "chunked")
		openQuote := strings.Count(parameters, `"`)%2 != 0 || strings.Contains(parameters, `\`) // it could include the next coding
		if !isToken(name) || openQuote || f.endsChunked && (f.hasChunked || hasParameters) {
			f.badCoding = true
		}
		f.hasCoding, f.hasChunked = true, f.hasChunked || f.endsChunked
	}
	return trimBlanks(strings.Join(kept, ","))
}

// body returns false if the headers can be read in more than one way.
func (f *framing) body(version string) (b body, ok bool) {
	switch {
	case f.badCoding, f.hasCoding && version == "HTTP/1.0":
		return b, false
	case f.endsChunked:
		return body{kind: chunked, response: f.response}, f.response || !f.conflicting
	case f.hasCoding:
		return body{kind: untilClose}, f.response
	case f.conflicting, f.sloppy && !f.response:
		return b, false
	case f.counted():
		return body{left: f.length}, true
	case f.response:
		return body{kind: untilClose}, true
	}
	return b, true
}

func (f *framing) persistent(version string) bool {
	return !f.close && (version != "HTTP/1.0" || f.keepAlive)
}
