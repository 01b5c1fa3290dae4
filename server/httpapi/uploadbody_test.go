package httpapi

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUploadMayBeSlowButNotSilentOrEndless(t *testing.T) {
	chunk := route{raw: true, upload: true, maxBytes: starling.MaxChunkBytes}
	for name, c := range map[string]struct {
		route    route
		pause    time.Duration
		bytes    int
		accepted bool
	}{
		"slow":          {chunk, 20 * time.Second, 50, true},
		"silent":        {chunk, 31 * time.Second, 1, false},
		"endless":       {chunk, 20 * time.Second, 200, false},
		"not an upload": {route{raw: true}, 20 * time.Second, 2, false},
	} {
		bubble.Test(t, func(t *testing.T) {
			var network pipenet.Network
			listener, result := network.Listen("", "api"), make(chan error, 1)
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, err := readBody(w, r, c.route)
				result <- err
			})}
			go func() { _ = server.Serve(listener) }()
			defer server.Close()
			conn, err := network.DialContext(t.Context(), "", "api")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			go func() { _, _ = io.Copy(io.Discard, conn) }()
			send := func(s string) { _, _ = io.WriteString(conn, s) } // fails after a refusal
			send("PUT / HTTP/1.1\r\nHost: api\r\nTransfer-Encoding: chunked\r\n\r\n")
			for range c.bytes {
				time.Sleep(c.pause)
				send("1\r\nx\r\n")
			}
			send("0\r\n\r\n")
			if err := <-result; (err == nil) != c.accepted {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
