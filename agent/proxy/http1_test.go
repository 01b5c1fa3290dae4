package proxy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// mirror answers each request with its own head and body, as it got them.
func mirror(t *testing.T) string {
	return listen(t, func(conn *net.TCPConn) {
		defer conn.Close()
		var raw bytes.Buffer
		for in := bufio.NewReader(io.TeeReader(oneByteReader{conn}, &raw)); ; raw.Reset() {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				return
			}
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", raw.Len(), &raw)
		}
	})
}

type oneByteReader struct{ io.Reader }

func (r oneByteReader) Read(b []byte) (int, error) { return r.Reader.Read(b[:1]) }

// response returns the next response's status and body.
func response(t testing.TB, in *bufio.Reader) string {
	t.Helper()
	res, err := http.ReadResponse(in, nil)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	return fmt.Sprint(res.StatusCode, " ", string(must(io.ReadAll(res.Body))))
}

func (p *running) ask(request string) string {
	conn, in := p.dial()
	defer conn.Close()
	fmt.Fprint(conn, request)
	return response(p.t, in)
}

func (p *running) errors() map[string]int64 {
	counts := map[string]int64{}
	for _, e := range must(p.Status(p.t.Context())).Errors {
		counts[e.Kind] += e.Total
	}
	return counts
}

func TestDocumentedChangesToRequests(t *testing.T) {
	p := start(t)
	p.route(mirror(t))
	const line, client = "POST / HTTP/1.1\r\n", forwardedLine + "\r\n"
	for sent, want := range map[string]string{
		"\r\nPOST / HTTP/1.1\nA: 1\n\n":                                                           line + "A: 1\r\n" + client,
		line + "x-forwarded-for: a, b\r\nA: 1\r\nX-Forwarded-For: c\r\n\r\n":                      line + "A: 1\r\nX-Forwarded-For: a, b, c, 127.0.0.1\r\n\r\n",
		line + "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: A\r\n\r\n": line + client,
		line + "Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n":                 line + "Transfer-Encoding: chunked\r\n" + client + "0\r\n\r\n",
	} {
		if got := p.ask(sent); got != "200 "+want {
			t.Errorf("%q arrived as %q", sent, got)
		}
	}
}

func TestAmbiguousRequestsAreRefusedAndCounted(t *testing.T) {
	p := start(t)
	p.route(mirror(t))
	const line = "POST / HTTP/1.1\r\n"
	bad := []string{
		"\x16\x03\x01", "GET /\r\n", line + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n", line + "Content-Length: +1\r\n\r\n",
		line + "Content-Length : 1\r\n\r\n", line + "Content-Length:\r\n 1\r\n\r\n", line + " Content-Length: 1\r\n\r\n", line + "no-colon\r\n\r\n",
		line + "A: 1\rContent-Length: 1\r\n\r\n", line + "Transfer-Encoding: chunked, gzip\r\n\r\n", "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n",
		line + "Transfer-Encoding: chunked\r\n\r\n1;\nx\r\n", line + "Transfer-Encoding: chunked\r\n\r\n1\r\nxy\r\n",
		line + "Transfer-Encoding: chunked\r\n\r\n" + strings.Repeat("f", 17) + "\r\n",
	}
	for _, request := range bad {
		if got := p.ask(request); !strings.HasPrefix(got, "400 starling proxy: ") {
			t.Errorf("%q got %q", request, got)
		}
	}
	if got := p.ask(line + "A: " + strings.Repeat("a", maxHeadBytes) + "\r\n\r\n"); !strings.HasPrefix(got, "431 ") {
		t.Errorf("a large head got %.80q", got)
	}
	if got := p.errors(); got["invalid_request"] != int64(len(bad)) || got["head_too_large"] != 1 {
		t.Errorf("counts: %v", got)
	}
}

func TestPipelinedRequestsAreAnsweredInOrder(t *testing.T) {
	p := start(t)
	p.route(mirror(t), mirror(t))
	conn, in := p.dial()
	fmt.Fprint(conn, "POST /1 HTTP/1.1\r\nContent-Length: 1\r\n\r\nx\r\nGET /2 HTTP/1.1\r\n\r\nGET /3 HTTP/1.1\r\n\r\n")
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"200 POST /1 ", "200 GET /2 ", "200 GET /3 ", "unexpected EOF"} {
		if got := response(t, in); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyASafeRequestOnAnIdleConnectionIsRepeatedAndOnlyOnce(t *testing.T) {
	for request, want := range map[string]int64{
		"GET /crash HTTP/1.1\r\n\r\n": 2, "POST /crash HTTP/1.1\r\n\r\n": 1, "GET /crash HTTP/1.1\r\nContent-Length: 1\r\n\r\nx": 1,
	} {
		t.Run(request, func(t *testing.T) {
			p := start(t)
			var runs atomic.Int64
			p.route(listen(t, func(conn *net.TCPConn) {
				defer conn.Close()
				for in := bufio.NewReader(conn); ; fmt.Fprint(conn, "HTTP/1.1 204 No Content\r\n\r\n") {
					if r, err := http.ReadRequest(in); err != nil {
						return
					} else if r.URL.Path == "/crash" {
						runs.Add(1)
						return
					}
				}
			}))
			if got := p.ask(request); !strings.HasPrefix(got, "502 ") || runs.Swap(0) != 1 {
				t.Errorf("on a new connection: %q", got)
			}
			conn, in := p.dial()
			began := time.Now()
			fmt.Fprint(conn, "GET / HTTP/1.1\r\n\r\n", request)
			got := response(t, in) + response(t, in)
			if n := runs.Load(); !strings.HasPrefix(got, "204 502 ") || n != want && (n != 1 || time.Since(began) < appIdleTimeout) {
				t.Errorf("on a used connection: %q after %d runs, want %d", got, n, want)
			}
		})
	}
}

func TestClientOutlivesTheAppsIdleConnection(t *testing.T) {
	p := start(t)
	closed := make(chan struct{})
	p.route(listen(t, func(conn *net.TCPConn) {
		must(http.ReadRequest(bufio.NewReader(conn)))
		fmt.Fprint(conn, "HTTP/1.1 204 No Content\r\n\r\n")
		conn.Close()
		closed <- struct{}{}
	}))
	conn, in := p.dial()
	for range 3 {
		fmt.Fprint(conn, "POST / HTTP/1.1\r\n\r\n")
		if got := response(t, in); got != "204 " {
			t.Fatalf("got %q", got)
		}
		<-closed
	}
}

func proxyV2(command, family byte, addresses ...byte) string {
	return string(append(binary.BigEndian.AppendUint16(append([]byte(proxyV2Signature), command, family), uint16(len(addresses))), addresses...))
}

func TestLoadBalancers(t *testing.T) {
	const line, headers = "GET / HTTP/1.1\r\n", "Forwarded: f\r\nX_Forwarded_Proto: p\r\nX-Real-IP: r\r\nX-Forwarded-For: 192.0.2.9\r\n\r\n"
	const kept = "200 " + line + "Forwarded: f\r\nX_Forwarded_Proto: p\r\nX-Real-IP: r\r\nX-Forwarded-For: 192.0.2.9, "
	const removed = "200 " + line + "X-Forwarded-For: "
	local, other := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	for name, c := range map[string]struct {
		trusted      []netip.Prefix
		accept       bool
		header, want string
	}{
		"by default":           {nil, false, "", kept + "127.0.0.1"},
		"trusted":              {local, false, "", kept + "127.0.0.1"},
		"nobody is trusted":    {[]netip.Prefix{}, false, "", removed + "127.0.0.1"},
		"not a load balancer":  {other, true, "", removed + "127.0.0.1"},
		"forged PROXY header":  {other, true, "PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n", "400 "},
		"version 1":            {local, true, "PROXY TCP6 2001:db8::1 2001:db8::2 1 2\r\n", removed + "2001:db8::1"},
		"version 1, unknown":   {local, true, "PROXY UNKNOWN\r\n", kept + "127.0.0.1"},
		"version 2, with TLVs": {local, true, proxyV2(0x21, 0x11, 192, 0, 2, 1, 192, 0, 2, 2, 0, 1, 0, 2, 4, 0, 0), removed + "192.0.2.1"},
		"version 2, local":     {local, true, proxyV2(0x20, 0), kept + "127.0.0.1"},
		"missing PROXY header": {local, true, "", "unexpected EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t)
			p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{mirror(t)}, Trusted: c.trusted, AcceptProxyProtocol: c.accept})
			if got := p.ask(c.header + line + headers); !strings.HasPrefix(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestBufferedRequestReachesTheAppOnlyWhenComplete(t *testing.T) {
	p := start(t)
	var requests atomic.Int64
	backend, _ := backendOf(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, r.Header["Expect"], string(must(io.ReadAll(r.Body))))
	})
	const limit = 4 * spoolMemoryBytes
	p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{backend}, BufferBytes: limit})
	body := strings.Repeat("0123456789", limit/10)
	slow, in := p.dial()
	fmt.Fprintf(slow, "PUT / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", len(body))
	if got := response(t, in); got != "100 " {
		t.Fatalf("got %q", got)
	}
	fmt.Fprint(slow, body[:len(body)-1])
	for request, want := range map[string]string{
		"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n":                              "200 []x",
		fmt.Sprintf("Content-Length: %d\r\n\r\n", limit+1):                                   "413 ",
		fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%[1]x\r\n%[2]s\r\n", len(body), body): "413 ",
	} {
		if got := p.ask("PUT / HTTP/1.1\r\nHost: a\r\n" + request); !strings.HasPrefix(got, want) {
			t.Errorf("%.40q got %.80q", request, got)
		}
	}
	if n := requests.Load(); n != 1 {
		t.Errorf("%d requests have reached the app", n)
	}
	fmt.Fprint(slow, body[len(body)-1:])
	if got := response(t, in); got != "200 []"+body {
		t.Errorf("got %.80q, %d bytes", got, len(got))
	}
}

// endedConn is a socket from which nothing more can be read.
type endedConn struct{}

func (endedConn) Control(func(uintptr)) error    { return io.EOF }
func (endedConn) Read(func(uintptr) bool) error  { return io.EOF }
func (endedConn) Write(func(uintptr) bool) error { return io.EOF }

func TestAppLearnsOfACloseBehindAPipelinedRequest(t *testing.T) {
	for _, how := range []ending{fullClose, reset} {
		for _, answer := range []string{"", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"} {
			t.Run(fmt.Sprint(how, len(answer)), func(t *testing.T) {
				p, app := start(t), newObserver()
				p.route(listen(t, func(conn *net.TCPConn) { fmt.Fprint(conn, answer); app.read(conn, 0) }))
				conn, in := p.dial()
				fmt.Fprint(conn, "GET /events HTTP/1.1\r\n\r\nGET / HTTP/1.1\r\n\r\n")
				must(io.ReadFull(in, make([]byte, len(answer))))
				app.await(func() bool { return len(app.data) > 0 })
				if err := how.apply(conn.(*net.TCPConn)); err != nil || !app.await(func() bool { return app.ending != "" }) {
					t.Error("the app's connection stays open", err)
				}
			})
		}
	}
}

func TestStopWaitsForARequestThatHasNotReachedTheApp(t *testing.T) {
	p := start(t)
	p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{mirror(t)}, BufferBytes: 10})
	conn, in := p.dial()
	fmt.Fprint(conn, "PUT / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n")
	response(t, in)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := p.Finish(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the stop did not wait: %v", err)
	}
	fmt.Fprint(conn, "x")
	if got := response(t, in); !strings.HasPrefix(got, "200 PUT") {
		t.Errorf("got %q", got)
	}
}
