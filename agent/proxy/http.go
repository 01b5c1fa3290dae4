package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"
)

// Bounds of HTTP connections.
const (
	headerTimeout = time.Minute
	// clientIdleTimeout is longer than that of common load balancers, so that they close first.
	clientIdleTimeout = 15 * time.Minute
	// backendIdleTimeout is shorter than that of common servers (gunicorn: 2 s). A request that is sent
	// while the server closes the connection could not be repeated safely.
	backendIdleTimeout  = time.Second
	maxIdlePerBackend   = 1024
	maxRequestHeadBytes = 1 << 20
	copyBufferBytes     = 32 << 10
)

// httpClients are the connections to one backend. A request is forwarded in the protocol in which it came.
type httpClients struct{ http1, http2 *http.Transport }

func newHTTPClients(dial func(context.Context) (net.Conn, error)) *httpClients {
	transport := func(enable func(*http.Protocols, bool)) *http.Transport {
		t := &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
			Protocols:   new(http.Protocols), DisableCompression: true,
			MaxIdleConnsPerHost: maxIdlePerBackend, IdleConnTimeout: backendIdleTimeout,
		}
		enable(t.Protocols, true)
		return t
	}
	return &httpClients{transport((*http.Protocols).SetHTTP1), transport((*http.Protocols).SetUnencryptedHTTP2)}
}

func (c *httpClients) closeIdle() {
	c.http1.CloseIdleConnections()
	c.http2.CloseIdleConnections()
}

// exchange is one request. It counts as active on its backend until the response, stream or upgrade has ended.
type exchange struct {
	pool    *pool
	http2   bool
	backend *backend
}

// RoundTrip implements http.RoundTripper.
func (e *exchange) RoundTrip(r *http.Request) (res *http.Response, err error) {
	if r.Body != nil {
		r.Body = io.NopCloser(r.Body) // a failed dial must not close it; ReverseProxy does at the end
	}
	e.backend, err = e.pool.use(r.Context(), func(b *backend) (err error) {
		client := b.http.http1
		if e.http2 {
			client = b.http.http2
		}
		res, err = client.RoundTrip(r) //nolint:bodyclose // ReverseProxy closes it
		return err
	})
	return res, err
}

func newHTTPServer(p *pool, log *slog.Logger) *http.Server {
	quiet := slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	template := httputil.ReverseProxy{Rewrite: rewrite, BufferPool: new(bufferPool), ErrorLog: quiet, ErrorHandler: answerError}
	server := &http.Server{
		Protocols: new(http.Protocols), ErrorLog: quiet, DisableGeneralOptionsHandler: true,
		ReadHeaderTimeout: headerTimeout, IdleTimeout: clientIdleTimeout, MaxHeaderBytes: maxRequestHeadBytes,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			e, forward := &exchange{pool: p, http2: r.ProtoMajor == 2}, template
			defer func() { // also when ReverseProxy aborts the response with a panic
				if e.backend != nil {
					p.release(e.backend)
				}
			}()
			forward.Transport = e
			w.Header()["Content-Type"] = nil // do not guess one if the app sends none
			forward.ServeHTTP(w, r)
		}),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	return server
}

// rewrite passes the request on as it came, and appends the client's address to X-Forwarded-For.
// Forwarding headers of a load balancer in front are kept.
func rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = "http", "backend", r.In.URL.RawQuery
	for _, name := range [...]string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := r.In.Header[name]; ok {
			r.Out.Header[name] = values
		}
	}
	if client, _, err := net.SplitHostPort(r.In.RemoteAddr); err == nil {
		if earlier := r.In.Header["X-Forwarded-For"]; len(earlier) > 0 {
			client = strings.Join(earlier, ", ") + ", " + client
		}
		r.Out.Header["X-Forwarded-For"] = []string{client}
	}
}

// answerError tells the client what failed. It logs nothing: URLs may hold secrets, and clients could fill the log.
func answerError(w http.ResponseWriter, _ *http.Request, err error) {
	if errors.Is(err, errNoBackend) {
		http.Error(w, "starling proxy: "+errNoBackend.Error(), http.StatusServiceUnavailable)
		return
	}
	http.Error(w, "starling proxy: the app did not send a valid response", http.StatusBadGateway)
}

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[copyBufferBytes]byte); ok {
		return b[:]
	}
	return make([]byte, copyBufferBytes)
}

func (p *bufferPool) Put(b []byte) { p.pool.Put((*[copyBufferBytes]byte)(b)) }
