package proxy

import (
	"bytes"
	"iter"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

const maxHeadBytes = 1 << 20

// readHead reads a message up to and including the empty line. It returns what it has with an error too.
// It fails with invalid as soon as plausible rejects the start, so that another protocol does not wait for a timeout.
func readHead(c *conn, plausible func(start []byte) bool, invalid error) (head []byte, err error) {
	for line := 0; ; {
		next, err := c.peek()
		if err != nil {
			return head, err
		}
		if head == nil {
			head = make([]byte, 0, min(len(next), 4<<10))
		}
		n := bytes.IndexByte(next, '\n') + 1
		complete := n > 0
		if !complete {
			n = len(next)
		}
		head = append(head, next[:n]...)
		switch c.consume(n); {
		case len(head) > maxHeadBytes:
			return head, errHeadTooLarge
		case line == 0 && !plausible(head):
			return head, invalid
		case complete && len(bytes.TrimRight(head[line:], "\r\n")) == 0:
			return head, nil
		case complete:
			line = len(head)
		}
	}
}

func plausibleRequest(start []byte) bool {
	if !httpguts.IsTokenRune(rune(start[0])) {
		return false
	}
	if start[len(start)-1] != '\n' {
		return true
	}
	line := trimLineEnd(string(start))
	version := line[strings.LastIndexByte(line, ' ')+1:]
	return line == http2PrefaceLine || len(version) == len("HTTP/1.1") && strings.HasPrefix(version, "HTTP/1.") && strings.Count(line, " ") >= 2
}

func plausibleResponse(start []byte) bool {
	const prefix = "HTTP/"
	n := min(len(start), len(prefix))
	return string(start[:n]) == prefix[:n]
}

func trimLineEnd(line string) string { return strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r") }

// field is one header.
type field struct {
	raw         string // with continuation lines and line ends
	name, value string // the name is in lower case
}

// splitHead returns the first line without its end, and the headers.
func splitHead(head []byte) (first string, fields iter.Seq[field]) {
	first, rest, _ := strings.Cut(string(head), "\n")
	return trimLineEnd(first), func(yield func(field) bool) {
		for rest := rest; ; {
			n := strings.IndexByte(rest, '\n') + 1
			if n == len(rest) { // the empty line
				return
			}
			for rest[n] == ' ' || rest[n] == '\t' {
				n += strings.IndexByte(rest[n:], '\n') + 1
			}
			name, value, _ := strings.Cut(rest[:n], ":")
			if !yield(field{rest[:n], strings.ToLower(name), strings.Trim(value, " \t\r\n")}) {
				return
			}
			rest = rest[n:]
		}
	}
}

func hasToken(list, token string) bool {
	return httpguts.HeaderValuesContainsToken([]string{list}, token)
}

// framing collects the headers that delimit a message and decide whether its connection is kept.
type framing struct {
	length, coding       string
	hasLength, hasCoding bool
	conflicting          bool
	close, keepAlive     bool
}

func (f *framing) add(h field) {
	switch h.name {
	case "content-length":
		f.conflicting = f.conflicting || f.hasLength && f.length != h.value
		f.length, f.hasLength = h.value, true
	case "transfer-encoding":
		f.conflicting = f.conflicting || hasToken(f.coding, "chunked")
		f.coding, f.hasCoding = h.value, true
	case "connection":
		f.close, f.keepAlive = f.close || hasToken(h.value, "close"), f.keepAlive || hasToken(h.value, "keep-alive")
	}
}

// body returns false if the headers can be read in more than one way.
func (f *framing) body(version string) (b body, ok bool) {
	switch {
	case f.conflicting:
		return b, false
	case f.hasCoding:
		last := strings.Trim(f.coding[strings.LastIndexByte(f.coding, ',')+1:], " \t")
		return body{kind: chunked}, strings.EqualFold(last, "chunked") && version != "HTTP/1.0"
	case f.hasLength:
		n, err := strconv.ParseUint(f.length, 10, 63)
		return body{left: int64(n)}, err == nil
	}
	return b, true
}

func (f *framing) persistent(version string) bool {
	return !f.close && (version != "HTTP/1.0" || f.keepAlive)
}

// request1 is the head of an HTTP/1 request.
type request1 struct {
	traits
	head       []byte // as the app gets it
	body       body
	persistent bool
	upgrade    bool // the connection may become a tunnel
	expects    bool // the client waits for 100 Continue from the proxy
	last       bool // the proxy must close the connection after the response
}

// repeatable reports whether the request may be sent again if an idle connection closes at that moment.
func (r *request1) repeatable() bool {
	return r.body.done() && slices.Contains([]string{"GET", "HEAD", "OPTIONS", "TRACE"}, r.method)
}

// parseRequest refuses what the app might delimit differently than the proxy, because a client could then send
// a request with a forged X-Forwarded-For. With answerExpect, it removes Expect: 100-continue.
func parseRequest(head []byte, forwarded forwarding, answerExpect bool) (*request1, *failure) {
	first, fields := splitHead(head)
	r := &request1{head: make([]byte, 0, len(head)+64)}
	r.method, _, _ = strings.Cut(first, " ")
	version := first[strings.LastIndexByte(first, ' ')+1:]
	r.target = strings.TrimSpace(strings.TrimSuffix(first[len(r.method):], version))
	var f framing
	var h2c bool
	for h := range fields {
		folded := strings.Count(h.raw, "\n") > 1
		if h.name == "" || strings.ContainsFunc(h.name, func(c rune) bool { return c <= ' ' }) ||
			folded && (h.name == "content-length" || h.name == "transfer-encoding" || h.name == forwardedFor) {
			return r, errBadRequest
		}
		f.add(h)
		r.add(h.name, h.value)
		h2c = h2c || h.name == "upgrade" && hasToken(h.value, "h2c")
	}
	var ok bool
	if r.body, ok = f.body(version); !ok || bytes.Count(head, []byte("\r")) != bytes.Count(head, []byte("\r\n")) {
		return r, errBadRequest
	}
	r.persistent, r.upgrade, r.last = f.persistent(version), r.method == "CONNECT", f.hasCoding && f.hasLength
	r.head = appendLines(r.head, first)
	for h := range fields {
		switch {
		case !forwarded.keep(h.name, h.value), h.name == "content-length" && f.hasCoding:
		case h2c && (h.name == "upgrade" || h.name == "http2-settings"): // as a tunnel, the connection would not follow a switch
		case h2c && h.name == "connection" && !f.close:
		case answerExpect && h.name == "expect" && strings.EqualFold(h.value, "100-continue"):
			r.expects = version != "HTTP/1.0"
		default:
			r.upgrade = r.upgrade || h.name == "upgrade"
			r.head = appendLines(r.head, h.raw)
		}
	}
	r.head = append(append(append(r.head, "X-Forwarded-For: "...), forwarded.chain()...), "\r\n\r\n"...)
	return r, nil
}

// appendLines ends each line with CRLF.
func appendLines(b []byte, text string) []byte {
	for line := range strings.Lines(text) {
		b = append(append(b, trimLineEnd(line)...), "\r\n"...)
	}
	return b
}

// response1 is the head of an HTTP/1 response.
type response1 struct {
	status     int
	grpcStatus string
	events     bool
	interim    bool
	tunnel     bool
	body       body
	persistent bool
}

// parseResponse returns false without a status code. If it cannot tell where the body ends, it lets the client decide:
// the response lasts until the connection closes.
func parseResponse(head []byte, to *request1) (r response1, ok bool) {
	first, fields := splitHead(head)
	version, rest, _ := strings.Cut(first, " ")
	code, _, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
	status, err := strconv.Atoi(code)
	if err != nil || status < 100 || status > 999 {
		return r, false
	}
	var f framing
	var t traits
	for h := range fields {
		f.add(h)
		t.add(h.name, h.value)
	}
	r.status, r.events, r.grpcStatus = status, t.events, t.grpcStatus
	delimited := true
	switch {
	case status == 101, to.method == "CONNECT" && status/100 == 2:
		r.tunnel, delimited = to.upgrade, false
	case status < 200:
		r.interim = true
	case to.method != "HEAD" && status != 204 && status != 304:
		r.body, delimited = f.body(version)
		delimited = delimited && (f.hasLength || f.hasCoding)
	}
	if !delimited {
		r.body = body{kind: untilClose}
	}
	r.persistent = delimited && to.persistent && f.persistent(version)
	return r, true
}

// withConnectionClose returns a response's head that tells the client to send no further request.
func withConnectionClose(head []byte) []byte {
	first, fields := splitHead(head)
	out := appendLines(nil, first)
	for h := range fields {
		if h.name != "connection" && h.name != "keep-alive" {
			out = append(out, h.raw...)
		}
	}
	return append(out, "Connection: close\r\n\r\n"...)
}
