package proxy

import (
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func (s *framedSide) send(stream int, m message) {
	v := s.streams[stream]
	v.conn.send(v, &m)
}

func (s *framedSide) request(stream int, end bool) {
	s.send(stream, message{end: end, fields: []hpack.HeaderField{
		{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"}, {Name: ":path", Value: "/"}, {Name: "x-stream", Value: strconv.Itoa(stream)},
	}})
}

func (s *framedSide) expect(stream int, event string) {
	s.t.Helper()
	var seen string
	if !s.await(func() bool { seen = s.streams[stream].events.String(); return strings.Contains(seen, event) }) {
		s.t.Fatalf("stream %d lacks %s:\n%s", stream, event, seen)
	}
}

func responseHead(contentType string) message {
	return message{fields: []hpack.HeaderField{{Name: ":status", Value: "200"}, {Name: "content-type", Value: contentType}}}
}

func TestStreamsBeyondTheAppsLimitGetFurtherConnections(t *testing.T) {
	const streams, limit = 300, 100
	p := start(t)
	client, app := newFramedSide(t, streams), newFramedSide(t, streams, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: limit})
	p.route(app.listen())
	client.connect(p.address)
	for i := range streams {
		client.request(i, false)
	}
	perConnection := map[*framedConn]int{}
	for i := range streams {
		app.expect(i, ":path")
		if perConnection[app.streams[i].conn]++; perConnection[app.streams[i].conn] > limit {
			t.Fatal("a connection has more streams than the app allows")
		}
	}
}

func TestLostHTTP2ConnectionEndsEachStream(t *testing.T) {
	p := start(t)
	client, app := newFramedSide(t, 3), newFramedSide(t, 3)
	p.route(app.listen())
	client.connect(p.address)
	for i, contentType := range []string{"", "application/grpc+proto", "text/plain"} {
		client.request(i, false)
		if app.expect(i, ":path"); contentType != "" {
			app.send(i, responseHead(contentType))
			client.expect(i, contentType)
		}
	}
	app.streams[0].conn.socket.Close()
	for i, want := range []string{`":status" = "502"`, `"grpc-status" = "14"`, "reset INTERNAL_ERROR"} {
		client.expect(i, want)
	}
	if got := p.errors(); got["no_response"] != 1 || got["stream_lost"] != 2 {
		t.Errorf("counts: %v", got)
	}
}

func TestAppsGoAwayRefusesOrMovesUnprocessedStreams(t *testing.T) {
	p := start(t)
	client, app := newFramedSide(t, 3), newFramedSide(t, 3)
	p.route(app.listen())
	client.connect(p.address)
	for i, end := range []bool{true, true, false} {
		client.request(i, end)
		app.expect(i, ":path")
	}
	first := app.streams[0]
	first.conn.write(func() error { return first.conn.framer.WriteGoAway(first.id, http2.ErrCodeNo, nil) })
	client.expect(2, "reset REFUSED_STREAM")
	app.expect(1, "the request again")
	for i := range 2 {
		app.send(i, responseHead("text/plain"))
		client.expect(i, `":status" = "200"`)
	}
}

func TestAppWithoutHTTP2Gets502AtOnce(t *testing.T) {
	p := start(t)
	p.route(listen(t, func(conn *net.TCPConn) { fmt.Fprint(conn, "HTTP/1.1 400 Bad Request\r\n\r\n") }))
	if got := p.post(p.client(true)); !strings.HasPrefix(got, "502 ") {
		t.Errorf("got %q", got)
	}
}

func TestFirstPageRequestToAnHTTP2ServerIsNoError(t *testing.T) {
	p := start(t)
	const settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	p.release("d-1", listen(t, func(conn *net.TCPConn) { fmt.Fprint(conn, settings) }))
	conn, answer := p.dial()
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: a\r\nUser-Agent: starling\r\n\r\n")
	if line := must(answer.ReadString('\n')); !strings.Contains(line, " 502 ") || len(p.errors()) > 0 {
		t.Errorf("got %q, and the errors %v", line, p.errors())
	}
}

func TestRequestArrivesThoughTheClientLeavesAtOnce(t *testing.T) {
	for name, leave := range map[string]func(*framedSide){
		"close": func(client *framedSide) { client.streams[0].conn.socket.Close() },
		"half-close": func(client *framedSide) {
			if err := client.streams[0].conn.socket.(*net.TCPConn).CloseWrite(); err != nil {
				client.t.Error(err)
			}
		},
		"cancel": func(client *framedSide) {
			v := client.streams[0]
			v.conn.write(func() error { return v.conn.framer.WriteRSTStream(v.id, http2.ErrCodeCancel) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t)
			arrived, release := make(chan string, 1), make(chan struct{})
			p.route(listen(t, func(conn *net.TCPConn) {
				<-release // its settings come after the client has left
				must(io.ReadFull(conn, make([]byte, len(http2.ClientPreface))))
				framer := http2.NewFramer(conn, conn)
				if err := framer.WriteSettings(); err != nil {
					t.Error(err)
				}
				for f, err := framer.ReadFrame(); err == nil; f, err = framer.ReadFrame() {
					if data, ok := f.(*http2.DataFrame); ok {
						arrived <- string(data.Data())
					}
				}
				// Status 200. Only the client that has half-closed can get it.
				_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndHeaders: true, EndStream: true, BlockFragment: []byte{0x88}})
			}))
			client := newFramedSide(t, 1)
			client.connect(p.address)
			client.request(0, false)
			v := client.streams[0]
			v.conn.write(func() error { return v.conn.framer.WriteData(v.id, true, []byte("event")) })
			time.Sleep(100 * time.Millisecond)
			leave(client)
			time.Sleep(100 * time.Millisecond)
			close(release)
			select {
			case got := <-arrived:
				if got != "event" {
					t.Errorf("got %q", got)
				}
			case <-time.After(testenv.Patience(t, time.Minute)):
				t.Fatal("the request was lost")
			}
			if name == "half-close" {
				client.expect(0, `":status" = "200"`)
			}
			if got := p.errors(); len(got) > 0 {
				t.Errorf("counts: %v", got)
			}
		})
	}
}
