package proxy

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// A client that sends anything to a closed socket gets a reset, which discards the rest of its response.
func TestSlowClientGetsAllOfItsResponseWhenTheProxyEnds(t *testing.T) {
	testenv.Integration(t)
	const size = 1 << 20
	pause := func(bytes int) { time.Sleep(4 * lingerTimeout * time.Duration(bytes) / size) }
	for name, end := range map[string]func(*server){"stop": func(s *server) { s.close() }, "upgrade": func(s *server) { s.retire() }} {
		begin := func(t *testing.T) *running {
			var proxy *server
			p := start(t, func(s *server) { proxy = s })
			backend, _ := backendOf(t, func(w http.ResponseWriter, _ *http.Request) {
				end(proxy)
				must(w.Write(make([]byte, size)))
			})
			p.route(backend)
			return p
		}
		t.Run(name+"/HTTP2", func(t *testing.T) {
			conn, in := begin(t).dial()
			must(io.WriteString(conn, http2.ClientPreface))
			framer := http2.NewFramer(conn, in)
			must(0, framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: size}))
			must(0, framer.WriteWindowUpdate(0, size))
			must(0, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndStream: true, EndHeaders: true, BlockFragment: []byte("\x82\x86\x84\x01\x01a")}))
			for got := 0; got < size; {
				f, err := framer.ReadFrame()
				if data, ok := f.(*http2.DataFrame); ok && data.Length > 0 {
					got += int(data.Length)
					pause(int(data.Length))
					err = framer.WriteWindowUpdate(0, data.Length)
				}
				if err != nil {
					t.Fatalf("after %d bytes: %v", got, err)
				}
			}
		})
		t.Run(name+"/HTTP1", func(t *testing.T) {
			conn, in := begin(t).dial()
			must(0, conn.(*net.TCPConn).SetReadBuffer(64<<10))
			const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
			must(io.WriteString(conn, request))
			res, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			pause(size / 2)
			must(io.WriteString(conn, request)) // pipelined
			if got, err := io.Copy(io.Discard, res.Body); got != size || err != nil {
				t.Errorf("got %d bytes, %v", got, err)
			}
		})
	}
}
