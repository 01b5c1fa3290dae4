package proxy

import (
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// sendScript sends frames that "|" separates: "name=value" pairs or else data. A final "." ends the stream.
func (s *framedSide) sendScript(stream int, script string) {
	for text := range strings.SplitSeq(script, "|") {
		var m message
		text, m.end = strings.CutSuffix(text, ".")
		for word := range strings.SplitSeq(text, " ") {
			if name, value, ok := strings.Cut(word, "="); ok {
				m.fields = append(m.fields, hpack.HeaderField{Name: name, Value: value})
			} else {
				m.data = []byte(word)
			}
		}
		s.send(stream, m)
	}
}

func (s *framedSide) expectNo(event string) {
	s.t.Helper()
	s.update(func() {
		if seen := s.streams[0].events.String(); strings.Contains(seen, event) {
			s.t.Errorf("the first stream has %s:\n%s", event, seen)
		}
	})
}

func framedPair(t *testing.T, clientSettings ...http2.Setting) (client, app *framedSide) {
	p := start(t)
	client, app = newFramedSide(t, 2, clientSettings...), newFramedSide(t, 2)
	p.route(app.listen())
	client.connect(p.address)
	return client, app
}

const scriptedPost = ":method=POST :scheme=http :path=/ x-stream=0"

func TestHTTP2MalformedRequestsAreReset(t *testing.T) {
	scripts := []string{
		":scheme=http :path=/ x-stream=0.", ":method=GET :path=/ x-stream=0.", ":method=GET :scheme=http :path= x-stream=0.",
		":method=CONNECT x-stream=0.",
	}
	for _, pseudo := range []string{":path=/", ":status=200", ":other=1", "a=b"} {
		scripts = append(scripts, pseudo+" "+scriptedPost+".")
	}
	for _, rest := range []string{
		"connection=close.", "te=gzip.",
		"a=b\rc.", "a=b\nc.", "a=b\x00c.", "A=b.", "a=b|c=d", "a=b|:path=/.",
		"content-length=1.", "content-length=1|ab", "content-length=3|a|b.", "content-length=3|a|b=c.",
		"content-length=+2|a.", "content-length=2 content-length=1|a.",
	} {
		scripts = append(scripts, scriptedPost+" "+rest)
	}
	for _, script := range scripts {
		t.Run(script, func(t *testing.T) {
			client, app := framedPair(t)
			client.sendScript(0, script)
			client.expect(0, "reset PROTOCOL_ERROR")
			client.request(1, true)
			app.expect(1, "; end")
			app.expectNo("; end")
		})
	}
}

func TestHTTP2MalformedResponsesFail(t *testing.T) {
	for want, scripts := range map[string][]string{
		`":status" = "502"`: {
			"data.", "a=b.", ":path=/.", ":status=20.", ":status=2x0.", ":status=101", ":status=103.", ":status=103|data.",
			":status=200 a=b\r\nc.", ":status=200 a=\x00.", ":status=200 content-length=1.", ":status=200 content-length=1 content-length=2",
		},
		"reset INTERNAL_ERROR": {
			":status=200 content-length=1|ab.", ":status=200 content-length=3|ab.", ":status=200|a=b", ":status=200|:status=200.",
		},
	} {
		for _, script := range scripts {
			t.Run(script, func(t *testing.T) {
				client, app := framedPair(t)
				client.request(0, false)
				app.expect(0, ":path")
				app.sendScript(0, script)
				client.expect(0, want)
				app.expect(0, "reset PROTOCOL_ERROR")
			})
		}
	}
}

func TestHTTP2UnusualMessagesPass(t *testing.T) {
	for request, response := range map[string]string{
		":method=HEAD :scheme=http :path=/ x-stream=0.":               ":status=200 content-length=5.",
		":method=GET :scheme=http :path=/ x-stream=0.":                ":status=304 content-length=5|.",
		":method=CONNECT :authority=a x-stream=0 content-length=0|a.": ":status=200 content-length=0|b.",
		scriptedPost + " content-length=2 content-length=2|a|b|c=d.":  ":status=100 content-length=0|:status=200 content-length=1|a|.",
		scriptedPost + " te=Trailers.":                                ":status=200 connection=hop keep-alive=hop transfer-encoding=hop|a.",
	} {
		t.Run(request, func(t *testing.T) {
			client, app := framedPair(t)
			client.sendScript(0, request)
			app.expect(0, "; end")
			app.sendScript(0, response)
			client.expect(0, "; end")
			client.expectNo(`"502"`)
			client.expectNo("hop")
		})
	}
}

func TestHTTP2SloppyMessagesAreRepaired(t *testing.T) {
	for _, c := range []struct{ request, response, removed string }{
		{scriptedPost + " keep-alive=hop proxy-connection=hop transfer-encoding=hop upgrade=hop.", ":status=200.", "hop"},
		{scriptedPost + "|a|b=c connection=hop te=hop.", ":status=200.", "hop"},
		{scriptedPost + " content-length=None|a.", ":status=200 content-length=None|a.", "None"},
		{scriptedPost + " content-length=+1|a.", ":status=+200 content-length=+1|a.", "+"},
		{scriptedPost + " content-length=1.0,1|a.", ":status=200 content-length=1.0|a.", "1.0"},
		{":method=CONNECT :authority=a :path=/hop :scheme=hop x-stream=0.", ":status=200.", "hop"},
		{":method=CONNECT :protocol=websocket :authority=a :path=/ :scheme=http x-stream=0.", ":status=200 upgrade=hop.", "hop"},
		{":method=G/T :scheme=http :path=/ x-stream=0.", ":status=0200.", "0200"},
	} {
		t.Run(c.request, func(t *testing.T) {
			client, app := framedPair(t)
			client.sendScript(0, c.request)
			app.expect(0, "; end")
			app.expectNo(c.removed)
			app.sendScript(0, c.response)
			client.expect(0, `":status" = "200"`)
			client.expect(0, "; end")
			client.expectNo(c.removed)
		})
	}
}

func TestHTTP2ClientBeginsWithAWindowOfZero(t *testing.T) {
	for name, open := range map[string]func(*http2.Framer) error{
		"update": func(f *http2.Framer) error { return f.WriteWindowUpdate(1, 2) },
		"settings": func(f *http2.Framer) error {
			return f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			client, app := framedPair(t, http2.Setting{ID: http2.SettingInitialWindowSize})
			client.request(0, true)
			c := client.streams[0].conn
			c.write(func() error { return open(c.framer) })
			app.expect(0, "; end")
			app.sendScript(0, ":status=200|response.")
			client.expect(0, "; end")
		})
	}
}

func TestHTTP2FramesInFlightAfterAResetAreIgnored(t *testing.T) {
	for _, at := range []side{clientSide, appSide} {
		t.Run(at.String(), func(t *testing.T) {
			client, app := framedPair(t)
			sides := [2]*framedSide{clientSide: client, appSide: app}
			for i := range 2 {
				client.request(i, false)
				app.expect(i, ":path")
			}
			sides[at.other()].send(0, message{reset: new(http2.ErrCodeCancel)})
			sides[at].expect(0, "reset CANCEL")
			sides[at].sendScript(0, "data|a=b.")
			client.sendScript(1, ".")
			app.expect(1, "; end")
			app.sendScript(1, ":status=200.")
			client.expect(1, `"200"`)
			sides[at].expectNo("STREAM_CLOSED")
		})
	}
}

func TestHTTP2StreamStatesAreEnforced(t *testing.T) {
	get := func(f *http2.Framer, id, dependency uint32) error {
		return f.WriteHeaders(http2.HeadersFrameParam{
			StreamID: id, EndStream: true, EndHeaders: true, BlockFragment: []byte("\x82\x86\x84"),
			Priority: http2.PriorityParam{StreamDep: dependency},
		})
	}
	const fatal, closed, refused = "GOAWAY PROTOCOL_ERROR", "reset STREAM_CLOSED", "reset PROTOCOL_ERROR"
	for name, c := range map[string]struct {
		want string
		send func(*http2.Framer) error
	}{
		"idle data":           {fatal, func(f *http2.Framer) error { return f.WriteData(7, true, nil) }},
		"idle reset":          {fatal, func(f *http2.Framer) error { return f.WriteRSTStream(7, 0) }},
		"idle update":         {fatal, func(f *http2.Framer) error { return f.WriteWindowUpdate(2, 1) }},
		"lower number":        {fatal, func(f *http2.Framer) error { return get(f, 1, 0) }},
		"closed data":         {closed, func(f *http2.Framer) error { return f.WriteData(3, true, nil) }},
		"half-closed headers": {closed, func(f *http2.Framer) error { return get(f, 5, 0) }},
		"own dependency":      {refused, func(f *http2.Framer) error { return get(f, 7, 7) }},
		"own priority":        {fatal, func(f *http2.Framer) error { return f.WritePriority(7, http2.PriorityParam{StreamDep: 7}) }},
		"window overflow": {"GOAWAY FLOW_CONTROL_ERROR", func(f *http2.Framer) error {
			must(0, f.WriteWindowUpdate(5, 1))
			return f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: maxWindow})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			app, _ := backendOf(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
			p := start(t) // ends before the app, or it would hold the last request
			p.route(app)
			conn, in := p.dial()
			must(conn.Write([]byte(http2.ClientPreface)))
			framer := http2.NewFramer(conn, in)
			must(0, framer.WriteSettings())
			must(0, get(framer, 3, 0))
			must(0, framer.WriteRSTStream(3, http2.ErrCodeCancel))
			must(0, get(framer, 5, 0))
			must(0, c.send(framer))
			_ = framer.WritePing(false, [8]byte{}) // the connection may have ended
			var got string
			for got == "" {
				switch f := must(framer.ReadFrame()).(type) {
				case *http2.GoAwayFrame:
					got = "GOAWAY " + f.ErrCode.String()
				case *http2.RSTStreamFrame:
					got = "reset " + f.ErrCode.String()
				case *http2.PingFrame:
					got = "no error"
				}
			}
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
