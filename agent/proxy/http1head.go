package proxy

import (
	"bytes"
	"fmt"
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
			head = make([]byte, 0, min(len(next), 4<<10)+64) // with room for X-Forwarded-For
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
	return line == http2PrefaceLine || isHTTP1(version) && strings.Count(line, " ") >= 2
}

func plausibleResponse(start []byte) bool {
	const prefix = "HTTP/"
	n := min(len(start), len(prefix))
	return string(start[:n]) == prefix[:n]
}

func trimLineEnd(line string) string { return strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r") }

func isHTTP1(version string) bool {
	minor, ok := strings.CutPrefix(version, "HTTP/1.")
	return ok && len(minor) == 1 && '0' <= minor[0] && minor[0] <= '9'
}

func hasToken(list, token string) bool {
	return httpguts.HeaderValuesContainsToken([]string{list}, token)
}

// request1 is the head of an HTTP/1 request.
type request1 struct {
	traits
	head       []byte // as the app gets it
	body       body
	persistent bool
	upgrade    bool   // the connection may become a tunnel
	expects    bool   // the client waits for 100 Continue from the proxy
	last       bool   // the proxy must close the connection after the response
	date       string // see withholdDate
}

// reads reports whether the request only asks for a resource.
func (r *request1) reads() bool {
	return (r.method == "GET" || r.method == "HEAD") && r.body.done() && !r.upgrade
}

// repeatable reports whether the request may be sent again if an idle connection closes at that moment.
func (r *request1) repeatable() bool {
	return r.body.done() && slices.Contains([]string{"GET", "HEAD", "OPTIONS", "TRACE"}, r.method)
}

// parseRequest refuses what the app might delimit differently than the proxy, because a client could then send
// a request with a forged X-Forwarded-For. With answerExpect, it removes Expect: 100-continue.
// It overwrites head.
func parseRequest(head []byte, forwarded forwarding, answerExpect bool) (*request1, *failure) {
	var s headScanner
	r := new(request1)
	version, ok := r.parseLine(s.start(head))
	if !ok {
		return r, errBadRequest
	}
	r.head = appendLine(head[:0], r.method, " ", r.target, " ", version)
	var f framing
	var h2c bool
	var nonASCII []byte // these come last, because Python's parser ignores all headers from the first of them
	for h, more := s.next(); more; h, more = s.next() {
		if h.nonASCII {
			h.name = asciiName(h.name)
		}
		switch {
		case isFramingHeader(h.name) && (h.folded || h.hadNUL || h.nonASCII), h.name == forwardedFor && h.folded:
			return r, errBadRequest
		case h.name == "host" && r.hasHost:
			continue
		case h.nonASCII:
			if !isForwardingHeader(h.name) && !slices.Contains([]string{"host", "connection", "upgrade", "expect"}, h.name) {
				nonASCII = append(nonASCII, h.raw...)
			}
			continue
		}
		r.add(h.name, h.value)
		if h.name == "upgrade" {
			r.upgrade, h2c = true, h2c || hasToken(h.value, "h2c")
		}
		if answerExpect && h.name == "expect" && strings.EqualFold(h.value, "100-continue") {
			r.expects = version != "HTTP/1.0"
		} else if forwarded.keep(h.name, h.value) {
			r.head = append(r.head, f.add(h)...)
		}
	}
	if r.body, ok = f.body(version); !ok || s.bareCR || s.gap || s.skipped {
		return r, errBadRequest
	}
	r.persistent, r.upgrade = f.persistent(version), r.upgrade && !h2c || r.method == "CONNECT"
	if r.last = f.hasCoding && (f.hasLength || f.sloppy); r.last {
		r.head = withoutFields(r.head, "content-length")
	}
	if h2c { // as a tunnel, the connection would not follow a switch
		if r.head = withoutFields(r.head, "upgrade", "http2-settings"); !f.close {
			r.head = withoutFields(r.head, "connection")
		}
	}
	r.head = appendLine(r.head, "X-Forwarded-For: ", forwarded.chain())
	r.head = appendLine(append(r.head, nonASCII...))
	return r, nil
}

// separators are the bytes at which some servers split or end a request line.
const separators = " \t\v\f\x00"

// parseLine reads the request line. The target is everything between the method and the version.
func (r *request1) parseLine(line string) (version string, ok bool) {
	first, last := strings.IndexAny(line, separators), strings.LastIndexByte(line, ' ')
	if first == last || last < 0 {
		return "", false
	}
	r.method, r.target, version = line[:first], encodeSeparators(strings.Trim(line[first:last], separators)), line[last+1:]
	if r.target == "" {
		r.target = "/"
	}
	return version, isVisible(r.method) && isHTTP1(version)
}

func encodeSeparators(target string) string {
	if !strings.ContainsAny(target, separators) {
		return target
	}
	for _, c := range separators {
		target = strings.ReplaceAll(target, string(c), fmt.Sprintf("%%%02X", c))
	}
	return target
}

// appendLine appends the parts and CRLF.
func appendLine(b []byte, parts ...string) []byte {
	for _, part := range parts {
		b = append(b, part...)
	}
	return append(b, "\r\n"...)
}

// response1 is the head of an HTTP/1 response.
type response1 struct {
	head       []byte // as the client gets it
	status     int
	grpcStatus string
	events     bool
	html       bool
	anyOrigin  bool // pages of all sites may read it
	interim    bool
	tunnel     bool
	body       body
	persistent bool
}

// parseStatus returns a status code and its usual form. The text is empty if the code is invalid.
func parseStatus(code string) (status int, text string) {
	switch status, err := strconv.Atoi(code); {
	case err != nil, status < 100, status > 999:
		return 0, ""
	default:
		return status, code[len(code)-3:]
	}
}

// nearestVersion returns the version of HTTP/1 to use for a response, which may say HTTP/2 if the app has relayed it.
func nearestVersion(version string) string {
	switch {
	case isHTTP1(version):
		return version
	case version < "HTTP/1.1":
		return "HTTP/1.0"
	}
	return "HTTP/1.1"
}

// parseResponse returns false without a status, or if the body's end is ambiguous. It overwrites head.
func parseResponse(head []byte, to *request1) (r response1, ok bool) {
	var s headScanner
	version, rest, _ := strings.Cut(strings.ReplaceAll(s.start(head), "\x00", " "), " ")
	rest = strings.TrimLeft(rest, " ")
	code, _, _ := strings.Cut(rest, " ")
	status, text := parseStatus(code)
	if text == "" {
		return r, false
	}
	version = nearestVersion(version)
	r.head = appendLine(head[:0], version, " ", text, rest[len(code):])
	f := framing{response: true}
	var t traits
	for h, more := s.next(); more; h, more = s.next() {
		if !h.nonASCII { // many clients would reject the response
			r.head = append(r.head, f.add(h)...)
			t.add(h.name, h.value)
			r.html = r.html || h.name == "content-type" && strings.HasPrefix(h.value, "text/html")
			r.anyOrigin = r.anyOrigin || h.name == "access-control-allow-origin" && h.value == "*"
		}
	}
	if version == "HTTP/1.0" && f.hasCoding && !f.hasChunked && !f.badCoding { // that version has no codings
		r.head, f.hasCoding = withoutFields(r.head, "transfer-encoding"), false
	}
	if f.conflicting || f.hasLength && f.hasCoding {
		r.head = withoutFields(r.head, "content-length")
	}
	r.head = appendLine(r.head)
	r.status, r.events, r.grpcStatus = status, t.events, t.grpcStatus
	switch {
	case status == 101, to.method == "CONNECT" && status/100 == 2:
		r.tunnel, r.body.kind = to.upgrade, untilClose
	case status < 200:
		r.interim = true
	case to.method != "HEAD" && status != 204 && status != 304:
		if version == "HTTP/1.0" && f.endsChunked { // as from Python's http.server; only some clients would decode the chunks
			version, f.close = "HTTP/1.1", true
			r.head = withConnectionClose(r.head)
			copy(r.head, version)
		}
		if r.body, ok = f.body(version); !ok {
			return r, false
		}
	}
	r.persistent = r.body.kind != untilClose && to.persistent && f.persistent(version)
	return r, true
}

// withConnectionClose returns a response's head that tells the client to send no further request.
func withConnectionClose(head []byte) []byte {
	return append(withoutFields(head, "connection", "keep-alive"), "Connection: close\r\n\r\n"...)
}
