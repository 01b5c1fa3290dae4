package proxy

import (
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// hopHeaders are removed from normalized messages. Connection and Upgrade stay, because the proxy passes their effect on.
var hopHeaders = []string{"keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection"}

// normalizeRequest rewrites a valid head for Routes.Normalize.
func normalizeRequest(head []byte, method string) []byte {
	out, has := normalizeFields(normalizeTarget(head, method))
	if !has["host"] {
		out = append(out, "Host: backend\r\n"...)
	}
	if !has["content-length"] && !has["transfer-encoding"] && slices.Contains([]string{"POST", "PUT", "PATCH"}, method) {
		out = append(out, "Content-Length: 0\r\n"...)
	}
	return append(out, "\r\n"...)
}

// normalizeTarget percent-encodes a request's path, and moves the host of an absolute target into the Host header.
func normalizeTarget(head []byte, method string) []byte {
	first, fields := splitHead(head)
	end := strings.LastIndexByte(first, ' ')
	u, err := url.ParseRequestURI(first[len(method)+1 : end])
	if err != nil || method == "CONNECT" || u.Opaque != "" || !httpguts.ValidHostHeader(u.Host) {
		return head
	}
	out := appendLine(nil, method+" "+u.RequestURI()+first[end:])
	if u.Host != "" {
		out = appendLine(out, "Host: "+u.Host)
	}
	for h := range fields {
		if h.name != "host" || u.Host == "" {
			out = append(out, h.raw...)
		}
	}
	return append(out, "\r\n"...)
}

// normalizeResponse rewrites the head of a final response for Routes.Normalize.
func normalizeResponse(head []byte, now time.Time) []byte {
	out, has := normalizeFields(head)
	if !has["date"] {
		out = appendLine(out, "Date: "+now.UTC().Format(http.TimeFormat))
	}
	return append(out, "\r\n"...)
}

// normalizeFields returns a head without its empty line, and the names of its headers. It never changes where the body ends.
func normalizeFields(head []byte) (out []byte, has map[string]bool) {
	first, fields := splitHead(head)
	var noCache bool
	out, has = appendLine(nil, first), map[string]bool{}
	for h := range fields {
		noCache = noCache || h.name == "pragma" && h.value == "no-cache"
		if slices.Contains(hopHeaders, h.name) || h.name == "te" && !hasToken(h.value, "trailers") {
			continue
		}
		has[h.name] = true
		out = append(append(out, textproto.CanonicalMIMEHeaderKey(h.raw[:len(h.name)])...), ':')
		if h.value != "" {
			out = append(append(out, ' '), h.value...)
		}
		out = append(out, "\r\n"...)
	}
	if noCache && !has["cache-control"] {
		out = appendLine(out, "Cache-Control: no-cache")
	}
	return out, has
}
