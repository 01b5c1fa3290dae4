package proxy

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// messageCheck follows a request or response. Its methods return false for a frame that makes the message malformed
// (RFC 9113, section 8.1.1). The framer has checked the characters of fields, and that pseudo-headers are known, unique and first.
type messageCheck struct {
	inContent bool // the final header section has arrived
	hasLength bool
	left      int64 // bytes of content-length
}

func (m *messageCheck) request(f *http2.MetaHeadersFrame) bool {
	method := f.PseudoValue("method")
	switch {
	case slices.ContainsFunc(f.Fields, connectionSpecific), f.PseudoValue("protocol") != "":
		return false
	case method == "CONNECT":
		m.inContent = true
		return len(f.PseudoFields()) == 2 && f.PseudoValue("authority") != ""
	case !httpguts.ValidHeaderFieldName(method), f.PseudoValue("scheme") == "", f.PseudoValue("path") == "":
		return false
	}
	return m.beginContent(f)
}

func (m *messageCheck) response(f *http2.MetaHeadersFrame, method string) bool {
	text := f.PseudoValue("status")
	switch status, err := strconv.Atoi(text); {
	case err != nil, len(text) != 3, status < 100, status == 101:
		return false
	case status < 200:
		return !f.StreamEnded()
	case method == "HEAD", status == 204, status == 304, method == "CONNECT" && status < 300: // content-length does not describe the data
		m.inContent = true
		return true
	}
	return m.beginContent(f)
}

func (m *messageCheck) beginContent(f *http2.MetaHeadersFrame) bool {
	for _, h := range f.Fields {
		if h.Name != "content-length" {
			continue
		}
		n, err := strconv.ParseUint(h.Value, 10, 63)
		if err != nil || m.hasLength && m.left != int64(n) {
			return false
		}
		m.hasLength, m.left = true, int64(n)
	}
	m.inContent = true
	return m.data(0, f.StreamEnded())
}

func (m *messageCheck) data(bytes int, end bool) bool {
	if !m.hasLength {
		return m.inContent
	}
	m.left -= int64(bytes)
	return m.left == 0 || m.left > 0 && !end
}

func (m *messageCheck) trailers(f *http2.MetaHeadersFrame) bool {
	if len(f.PseudoFields()) > 0 || slices.ContainsFunc(f.Fields, connectionSpecific) {
		return false
	}
	return f.StreamEnded() && m.data(0, true)
}

// connectionSpecific reports whether RFC 9113, section 8.2.2 forbids the field.
func connectionSpecific(h hpack.HeaderField) bool {
	switch h.Name {
	case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
		return true
	case "te":
		return h.Value != "" && !strings.EqualFold(h.Value, "trailers")
	}
	return false
}
