package storetest

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// Fault is what the proxy does to a request.
type Fault int

// The faults.
const (
	None Fault = iota
	InternalError
	Throttled
	Truncated // the server executes the request, and half of its reply is lost
	faultKinds
)

// Proxy is in front of a Server. It limits listings to seven keys per page.
type Proxy struct {
	Down     atomic.Bool              // refuse every request, with a message that quotes its credentials
	Injected [faultKinds]atomic.Int64 // requests, by fault
	Pages    atomic.Int64             // requests for a page after the first

	every    int
	upstream *httputil.ReverseProxy

	mu       sync.Mutex
	requests int
	faulted  map[string]bool
}

// InjectFaults routes s.Endpoint through a proxy that fails every nth request. It never fails the same request twice,
// so whether retries succeed does not depend on scheduling.
func (s *Server) InjectFaults(t testing.TB, every int) *Proxy {
	host := strings.TrimPrefix(s.Endpoint, "http://")
	p := &Proxy{every: every, faulted: map[string]bool{}}
	p.upstream = &httputil.ReverseProxy{ErrorLog: log.New(io.Discard, "", 0), Transport: &http.Transport{}, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", host
		if query := r.Out.URL.Query(); query.Has("list-type") {
			if query.Has("continuation-token") {
				p.Pages.Add(1)
			}
			query.Set("max-keys", "7")
			r.Out.URL.RawQuery = query.Encode()
			r.Out = signer.SignV4(*r.Out, AccessKey, SecretKey, "", s.Region)
		}
	}}
	front := httptest.NewServer(p)
	t.Cleanup(front.Close)
	s.Endpoint = front.URL
	return p
}

func (p *Proxy) choose(r *http.Request) Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := r.Method + r.URL.String()
	if p.requests++; p.requests%p.every != 0 || p.faulted[id] {
		return None
	}
	p.faulted[id] = true
	return 1 + Fault(len(p.faulted))%(faultKinds-1)
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) {
		http.Error(w, fmt.Sprintf("<Error><Code>%s</Code><Message>%s</Message></Error>", code, r.Header.Get("Authorization")), status)
	}
	if p.Down.Load() {
		refuse(http.StatusForbidden, "AccessDenied")
		return
	}
	fault := p.choose(r)
	p.Injected[fault].Add(1)
	switch fault {
	case InternalError:
		refuse(http.StatusInternalServerError, "InternalError")
	case Throttled:
		refuse(http.StatusServiceUnavailable, "SlowDown")
	case Truncated:
		p.upstream.ServeHTTP(truncatingWriter{w}, r)
		panic(http.ErrAbortHandler)
	default:
		p.upstream.ServeHTTP(w, r)
	}
}

type truncatingWriter struct{ http.ResponseWriter }

func (w truncatingWriter) Write(b []byte) (int, error) {
	n, err := w.ResponseWriter.Write(b[:len(b)/2])
	return n, errors.Join(io.ErrShortWrite, err, http.NewResponseController(w.ResponseWriter).Flush())
}
