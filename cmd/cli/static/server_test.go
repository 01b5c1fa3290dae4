package static

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// pipeListener accepts in-memory connections, whose deadlines follow virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestShutdownFinishesSlowDownloadsAndStalledClientsTimeOut(t *testing.T) {
	const piece, pieces = 64 << 10, 8
	s := newSite(t, "", map[string]string{"index.html": strings.Repeat("x", piece*pieces)})
	bubble.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ln, done := make(pipeListener), make(chan error, 1)
		go func() { done <- s.Serve(ctx, ln) }()
		send := func(text string) net.Conn {
			client, server := net.Pipe()
			ln <- server
			fmt.Fprint(client, text)
			return client
		}
		const head = "GET / HTTP/1.1\r\nHost: a\r\n"
		for _, text := range []string{head, head + "\r\n"} {
			stalled := send(text)
			time.Sleep(2 * writeTimeout)
			if n, err := stalled.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("after %q: read %d bytes, %v", text, n, err)
			}
		}
		res, err := http.ReadResponse(bufio.NewReader(send(head+"\r\n")), nil)
		check(t, err)
		defer res.Body.Close()
		stop()
		for range pieces {
			if time.Sleep(writeTimeout / 2); len(done) > 0 {
				t.Error("Serve returned during a download")
			}
			_, err := io.CopyN(io.Discard, res.Body, piece)
			check(t, err)
		}
		check(t, <-done)
	})
}
