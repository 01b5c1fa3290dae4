package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The proxy of 0.3.0 was an httputil.ReverseProxy, which is therefore the reference.
func TestNormalizedHeadersAreThoseOfTheEarlierProxy(t *testing.T) {
	headers := func(in *bufio.Reader) (lines []string) {
		lines = strings.Fields(must(in.ReadString('\n')))[1:2] // the target or the status
		for line := ""; line != "\r\n"; {
			if line = must(in.ReadString('\n')); strings.HasPrefix(line, "Date: ") {
				line = "Date"
			}
			if !strings.HasPrefix(line, "Connection:") {
				lines = append(lines, line)
			}
		}
		slices.Sort(lines)
		return lines
	}
	for name, c := range map[string]struct{ request, response string }{
		"names":               {"GET / HTTP/1.1\r\nhost: a\r\nx-api-KEY:1\r\n", "etag: x\r\ncontent-length: 0\r\n\r\n"},
		"repeated length":     {"POST / HTTP/1.1\r\nHost: a\r\n", "Content-Length: 2\r\nContent-Length: 2\r\n\r\nok"},
		"length and chunks":   {"GET / HTTP/1.1\r\nHost: a\r\n", "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n"},
		"hop-by-hop":          {"GET / HTTP/1.1\r\nHost: a\r\nProxy-Authorization: x\r\n", "Keep-Alive: timeout=2\r\nContent-Length: 0\r\n\r\n"},
		"line ends and folds": {"GET / HTTP/1.1\r\nHost: a\r\nX-A: b\r\n\tc\r\n", "X-A: b\n c\nContent-Length: 0\n\n"},
		"raw path":            {"GET /a\"b/{é}//c?x=%7e HTTP/1.1\r\nHost: a\r\n", "Content-Length: 0\r\n\r\n"},
		"absolute target":     {"GET http://b/a%2Fb HTTP/1.1\r\nHost: a\r\n", "Content-Length: 0\r\n\r\n"},
		"pragma and TE":       {"GET / HTTP/1.1\r\nHost: a\r\nPragma: no-cache\r\nTE: gzip\r\n", "Pragma: no-cache\r\nContent-Length: 0\r\n\r\n"},
		"no host":             {"GET / HTTP/1.0\r\n", "Content-Length: 0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			p, app := start(t), must(net.Listen("tcp", "127.0.0.1:0"))
			defer app.Close()
			p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{app.Addr().String()}, Normalize: true})
			reference := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "backend"})
			reference.Transport = &http.Transport{DisableCompression: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
				return net.Dial("tcp", app.Addr().String())
			}}
			earlier, _ := backendOf(t, reference.ServeHTTP)
			play := func(address string) string {
				client := must(net.Dial("tcp", address))
				defer client.Close()
				must(io.WriteString(client, c.request+"\r\n"))
				served := must(app.Accept())
				defer served.Close()
				request := headers(bufio.NewReader(served))
				must(io.WriteString(served, "HTTP/1.1 200 OK\r\nContent-Type: a/b\r\n"+c.response))
				return fmt.Sprintf("%q %q", request, headers(bufio.NewReader(client)))
			}
			if got, want := play(p.address), play(earlier); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}
