package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// running is a proxy in this process.
type running struct {
	Client
	t       testing.TB
	address string
}

func start(t *testing.T, edits ...func(*server)) *running {
	t.Helper()
	t.Parallel()
	return serveOn(t, must(net.Listen("tcp", "127.0.0.1:0")), edits...)
}

func serveOn(t testing.TB, public net.Listener, edits ...func(*server)) *running {
	p := &running{Client: Client(filepath.Join(t.TempDir(), "c")), t: t, address: public.Addr().String()}
	control := must(net.Listen("unix", string(p.Client)))
	var serving sync.WaitGroup
	s := newServer(p.address, public, testapp.NewLog())
	for _, edit := range edits {
		edit(s)
	}
	serving.Go(func() { s.run(t.Context(), control) })
	t.Cleanup(serving.Wait)
	return p
}

func (p *running) route(backends ...string) {
	p.t.Helper()
	p.set(Routes{Protocol: starling.ProxyHTTP, Backends: backends})
}

func (p *running) set(routes Routes) {
	p.t.Helper()
	if err := p.Route(routes); err != nil {
		p.t.Fatal(err)
	}
}

func (p *running) dial() (net.Conn, *bufio.Reader) {
	conn := must(net.Dial("tcp", p.address))
	context.AfterFunc(p.t.Context(), func() { _ = conn.Close() })
	return conn, bufio.NewReader(conn)
}

// client returns a client that keeps its connections.
func (p *running) client(http2 bool) *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetHTTP1(!http2)
	transport.Protocols.SetUnencryptedHTTP2(http2)
	context.AfterFunc(p.t.Context(), transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: time.Minute}
}

// post sends a request that cannot be repeated, and returns the status and the body.
func (p *running) post(client *http.Client) string {
	var sent atomic.Bool
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	newBody := func() (io.ReadCloser, error) {
		if sent.Load() {
			return nil, errors.New("the request was sent, and must not be repeated")
		}
		return io.NopCloser(strings.NewReader("body")), nil
	}
	req := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.address, must(newBody())))
	req.Header.Set("Content-Type", "text/plain")
	req.GetBody = newBody // Go's client closes the unsent body if GOAWAY arrives just after it has chosen a connection
	res, err := client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return fmt.Sprint(res.StatusCode, " ", string(body), errors.Join(err))
}

func backendOf(t testing.TB, handler http.HandlerFunc) (address string, port int) {
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), server.Listener.Addr().(*net.TCPAddr).Port
}

func echo(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, name, " ", r.Proto, " ", string(must(io.ReadAll(r.Body))))
	}
}

func TestKeptConnectionsFollowTheRoutes(t *testing.T) {
	p := start(t)
	v1, _ := backendOf(t, echo("v1"))
	v2, _ := backendOf(t, echo("v2"))
	for proto, client := range map[string]*http.Client{"HTTP/1.1": p.client(false), "HTTP/2.0": p.client(true)} {
		for name, backend := range map[string]string{"v1": v1, "v2": v2} {
			p.route(backend)
			if got, want := p.post(client), "200 "+name+" "+proto+" body<nil>"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestRequestsArriveUnchanged(t *testing.T) {
	p := start(t)
	backend, _ := backendOf(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Type"] = nil
		fmt.Fprint(w, "<html>", r.Host, " ", r.RequestURI, " ", r.Header)
	})
	p.route(backend)
	conn, in := p.dial()
	fmt.Fprint(conn, "GET /a%2Fb//c?x=1;y=%zz HTTP/1.1\r\nHost: shop.example\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Proto: https\r\n\r\n")
	res, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	const want = "<html>shop.example /a%2Fb//c?x=1;y=%zz map[X-Forwarded-For:[192.0.2.1, 127.0.0.1] X-Forwarded-Proto:[https]]"
	if got := string(must(io.ReadAll(res.Body))); got != want || res.Header["Content-Type"] != nil {
		t.Errorf("got %q with headers %v", got, res.Header)
	}
}

// Server-sent events and gRPC streams need each piece at once, and gRPC needs trailers.
func TestStreamsAreFlushedAndDrained(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprint("http2=", http2), func(t *testing.T) {
			p := start(t)
			finish := make(chan struct{})
			backend, port := backendOf(t, func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintln(w, "first")
				w.(http.Flusher).Flush()
				<-finish
				w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
			})
			p.route(backend)
			res, err := p.client(http2).Get("http://" + p.address)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			in := bufio.NewReader(res.Body)
			if line := must(in.ReadString('\n')); line != "first\n" {
				t.Errorf("got %q", line)
			}
			p.route()
			p.expectBusy(port)
			close(finish)
			if rest := must(io.ReadAll(in)); len(rest) > 0 || res.Trailer.Get("Grpc-Status") != "0" {
				t.Errorf("got %q and trailers %v", rest, res.Trailer)
			}
			if err := p.Drain(t.Context(), port); err != nil { // the client's connection is still open
				t.Error(err)
			}
		})
	}
}

func (p *running) expectBusy(port int) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := p.Drain(ctx, port); !errors.Is(err, context.DeadlineExceeded) {
		p.t.Errorf("the drain ended before the connection: %v", err)
	}
}

func TestUpgradedConnectionsOutlastTheRoutes(t *testing.T) {
	p := start(t)
	backend, port := backendOf(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, in, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		fmt.Fprint(conn, must(in.ReadString('\n')))
	})
	p.route(backend)
	conn, in := p.dial()
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	res, err := http.ReadResponse(in, nil)
	if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusSwitchingProtocols {
		t.Fatal(res, err)
	}
	p.route()
	p.expectBusy(port)
	fmt.Fprintln(conn, "ping")
	if got := string(must(io.ReadAll(in))); got != "ping\n" {
		t.Errorf("got %q", got)
	}
}

func TestCopiesShareRequestsAndADeadOneIsSkipped(t *testing.T) {
	p := start(t)
	a, _ := backendOf(t, echo("a"))
	b, _ := backendOf(t, echo("b"))
	p.route(a, fmt.Sprint("127.0.0.1:", testenv.FreePort(t)), b)
	client, answers := p.client(false), map[string]int{}
	for range 30 {
		answers[p.post(client)]++
	}
	if fromA, fromB := answers["200 a HTTP/1.1 body<nil>"], answers["200 b HTTP/1.1 body<nil>"]; fromA+fromB != 30 || min(fromA, fromB) == 0 {
		t.Errorf("answers: %v", answers)
	}
}

func TestRequestsWaitForABackend(t *testing.T) {
	p := start(t)
	p.route()
	answer := make(chan string)
	go func() { answer <- p.post(p.client(false)) }()
	select {
	case got := <-answer:
		t.Fatalf("answered without a backend: %s", got)
	case <-time.After(100 * time.Millisecond):
	}
	backend, _ := backendOf(t, echo("v2"))
	p.route(backend)
	if got := <-answer; got != "200 v2 HTTP/1.1 body<nil>" {
		t.Errorf("got %q", got)
	}
}

func TestARequestThatReachedTheAppIsNotRepeated(t *testing.T) {
	p := start(t)
	aborts, _ := backendOf(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	p.route(aborts)
	if got := p.post(p.client(false)); !strings.HasPrefix(got, "502 ") {
		t.Errorf("got %q", got)
	}
}

func TestWaitingIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, began := newPool(), time.Now()
		waited := make(chan time.Duration)
		for range maxWaiting + 1 {
			go func() {
				if _, f := p.use(nil, nil); f == nil || f.status != http.StatusServiceUnavailable {
					t.Error(f)
				}
				waited <- time.Since(began)
			}()
		}
		count := map[time.Duration]int{}
		for range maxWaiting + 1 {
			count[<-waited]++
		}
		if count[0] != 1 || count[HoldTimeout] != maxWaiting {
			t.Errorf("requests by the time they waited: %v", count)
		}
	})
}

func TestTCPPassesTheClientsAddressAndHalfCloses(t *testing.T) {
	p := start(t)
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	if err := p.Route(Routes{Protocol: starling.ProxyTCP, ProxyProtocol: true, Backends: []string{ln.Addr().String()}}); err != nil {
		t.Fatal(err)
	}
	client, in := p.dial()
	fmt.Fprint(client, "question")
	if err := client.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	server := must(ln.Accept())
	want := fmt.Sprintf("PROXY TCP4 127.0.0.1 127.0.0.1 %d %d\r\nquestion", client.LocalAddr().(*net.TCPAddr).Port, client.RemoteAddr().(*net.TCPAddr).Port)
	if got := string(must(io.ReadAll(server))); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if err := p.Close(); err != nil { // frees the port, and lets the connection finish
		t.Fatal(err)
	}
	if conn, err := net.Dial("tcp", p.address); err == nil {
		t.Error("the port is still open", conn.Close())
	}
	fmt.Fprint(server, "answer")
	if err := server.Close(); err != nil {
		t.Fatal(err)
	}
	if got := string(must(io.ReadAll(in))); got != "answer" {
		t.Errorf("got %q", got)
	}
}
