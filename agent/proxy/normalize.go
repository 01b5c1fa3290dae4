package proxy

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"time"
)

// hopHeaders are removed from normalized messages. Connection and Upgrade stay, because the proxy passes their effect on.
var hopHeaders = []string{"keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection"}

// normalizeRequest rewrites a valid head for Routes.Normalize.
func normalizeRequest(head []byte, method string) []byte {
	out, has := normalizeFields(head)
	if !has["host"] {
		out = append(out, "Host: backend\r\n"...)
	}
	if !has["content-length"] && !has["transfer-encoding"] && slices.Contains([]string{"POST", "PUT", "PATCH"}, method) {
		out = append(out, "Content-Length: 0\r\n"...)
	}
	return append(out, "\r\n"...)
}

// normalizeResponse rewrites the head of a final response for Routes.Normalize.
func normalizeResponse(head []byte, now time.Time) []byte {
	out, has := normalizeFields(head)
	if !has["date"] {
		out = appendLines(out, "Date: "+now.UTC().Format(http.TimeFormat))
	}
	return append(out, "\r\n"...)
}

// normalizeFields returns a head without its empty line, and the names of its headers. It never changes where the body ends.
func normalizeFields(head []byte) (out []byte, has map[string]bool) {
	first, fields := splitHead(head)
	var f framing
	for h := range fields {
		f.add(h)
	}
	out, has = appendLines(nil, first), map[string]bool{}
	for h := range fields {
		redundant := h.name == "content-length" && !f.conflicting && (has[h.name] || f.hasCoding && !strings.HasPrefix(first, "HTTP/1.0"))
		name, _, isHeader := strings.Cut(h.raw, ":")
		if redundant || !isHeader || slices.Contains(hopHeaders, h.name) {
			continue
		}
		has[h.name] = true
		out = append(append(out, textproto.CanonicalMIMEHeaderKey(name)...), ':')
		for line := range strings.Lines(h.value) { // unfolds continuation lines
			out = append(append(out, ' '), textproto.TrimString(line)...)
		}
		out = append(out, "\r\n"...)
	}
	return out, has
}
