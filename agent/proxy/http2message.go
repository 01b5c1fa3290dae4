package proxy

import (
	"slices"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// messageCheck follows a request or response, and repairs its headers. Its methods return false for a frame that leaves the message
// malformed (RFC 9113, section 8.1.1). The framer has checked the characters of fields, and that pseudo-headers are known, unique and first.
type messageCheck struct {
	inContent bool // the final header section has arrived
	hasLength bool
	left      int64 // bytes of content-length
}

func (m *messageCheck) request(f *http2.MetaHeadersFrame) bool {
	if slices.ContainsFunc(f.Fields, mustBeRefused) {
		return false
	}
	f.Fields = slices.DeleteFunc(f.Fields, connectionSpecific)
	switch method := f.PseudoValue("method"); {
	case method == "CONNECT":
		if m.inContent = true; f.PseudoValue("protocol") == "" {
			f.Fields = slices.DeleteFunc(f.Fields, func(h hpack.HeaderField) bool { return h.Name == ":scheme" || h.Name == ":path" })
		}
		return f.PseudoValue("authority") != ""
	case !isVisible(method), f.PseudoValue("scheme") == "", f.PseudoValue("path") == "":
		return false
	}
	return m.beginContent(f)
}

func (m *messageCheck) response(f *http2.MetaHeadersFrame, method string) bool {
	status, text := parseStatus(f.PseudoValue("status"))
	if text == "" || status == 101 {
		return false
	}
	switch f.Fields[0].Value = text; { // a response has no other pseudo-header
	case status < 200:
		return !f.StreamEnded()
	case method == "HEAD", status == 204, status == 304, method == "CONNECT" && status < 300: // content-length does not describe the data
		m.inContent = true
		return true
	}
	return m.beginContent(f)
}

func (m *messageCheck) beginContent(f *http2.MetaHeadersFrame) bool {
	var l lengths
	kept := f.Fields[:0]
	for _, h := range f.Fields {
		if h.Name == "content-length" {
			if h.Value = l.addLengths(h.Value); h.Value == "" {
				continue
			}
		}
		kept = append(kept, h)
	}
	f.Fields, m.inContent, m.hasLength, m.left = kept, true, l.counted(), l.length
	return !l.conflicting && m.data(0, f.StreamEnded())
}

func (m *messageCheck) data(bytes int, end bool) bool {
	if !m.hasLength {
		return m.inContent
	}
	m.left -= int64(bytes)
	return m.left == 0 || m.left > 0 && !end
}

func (m *messageCheck) trailers(f *http2.MetaHeadersFrame) bool {
	return len(f.PseudoFields()) == 0 && f.StreamEnded() && m.data(0, true)
}

// mustBeRefused reports whether a request's field is one of the connection-specific ones for which h2spec requires a reset.
func mustBeRefused(h hpack.HeaderField) bool {
	return h.Name == "connection" || h.Name == "te" && connectionSpecific(h)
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
