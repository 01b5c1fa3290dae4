package oci

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// quickLimits allow three attempts without progress.
var quickLimits = retryLimits{stall: time.Minute, maxPause: time.Millisecond}

// faultyRegistry has an image with one incompressible layer.
type faultyRegistry struct {
	*testimage.Registry
	layer, blob []byte
}

func newFaultyRegistry(t *testing.T) *faultyRegistry {
	noise := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	r := &faultyRegistry{Registry: testimage.NewRegistry(t), layer: layer("noise", string(noise))}
	r.blob = testimage.Compress("gzip", r.layer)
	r.Push("1", testimage.Image{Layers: [][]byte{r.layer}, Compression: "gzip"}, testimage.Image{Arch: "s390x", Layers: [][]byte{r.layer}})
	return r
}

// onLayer injects a fault into the storage's answers for the layer, and counts them.
func (r *faultyRegistry) onLayer(f testimage.Fault) *atomic.Int64 {
	var n atomic.Int64
	r.Inject(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
		if req.URL.Path != "/"+digest.FromBytes(r.blob).String() {
			normal(w, req)
			return
		}
		n.Add(1)
		f(w, req, normal)
	})
	return &n
}

func pullWithin(t *testing.T, host string, limits retryLimits) (*Image, error) {
	src, err := OpenRegistry(t.Context(), starling.ImageRef{Registry: host, Repository: "shop", Tag: "1"}, Access{Credentials: testimage.Credentials, limits: limits})
	if err != nil {
		return nil, err
	}
	img, err := src.Import(t.Context(), "", filepath.Join(t.TempDir(), "image"))
	return img, errors.Join(err, src.Close())
}

// cut sends at most n bytes of the normal body, and omits some headers.
func cut(n int, omit ...string) testimage.Fault {
	return func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
		whole := httptest.NewRecorder()
		normal(whole, req)
		maps.Copy(w.Header(), whole.Header())
		for _, name := range omit {
			w.Header().Del(name)
		}
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Next(n))
		_ = http.NewResponseController(w).Flush()
	}
}

func status(code int) testimage.Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Retry-After", "86400")
		w.WriteHeader(code)
	}
}

func hang(_ http.ResponseWriter, req *http.Request, _ http.HandlerFunc) { <-req.Context().Done() }

func TestDownloadResumesWithNewTokens(t *testing.T) {
	t.Parallel()
	const piece = 5000 // far more pieces than attempts
	for _, omit := range []string{"Accept-Ranges", "Content-Length"} {
		r := newFaultyRegistry(t)
		requests := r.onLayer(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
			cut(piece, omit)(w, req, normal)
			r.Expire()
		})
		img, err := pullWithin(t, r.Host, quickLimits)
		wantLayers(t, img, err, r.layer)
		if want := int64(len(r.blob)+piece-1) / piece; requests.Load() != want {
			t.Errorf("%d requests, want %d", requests.Load(), want)
		}
	}
}

func TestDownloadFromServersWithoutRanges(t *testing.T) {
	t.Parallel()
	for _, served := range []string{"", "bytes=10-", "bytes=99000-", "bytes=9999999-"} {
		r := newFaultyRegistry(t)
		var allowed atomic.Int64
		r.onLayer(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
			if req.Header.Get("Range") != "" {
				req.Header.Set("Range", served)
			}
			cut(int(allowed.Add(9000)))(w, req, normal)
		})
		img, err := pullWithin(t, r.Host, quickLimits)
		wantLayers(t, img, err, r.layer)
	}
}

func TestPullWithoutContentLength(t *testing.T) {
	t.Parallel()
	r := newFaultyRegistry(t)
	r.Inject(cut(1<<20, "Content-Length", "Docker-Content-Digest"))
	img, err := pullWithin(t, r.Host, quickLimits)
	wantLayers(t, img, err, r.layer)
}

// The first successful answer for each path fails: the token, index, manifest, configuration and layer.
func TestEveryRequestIsRetried(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]testimage.Fault{
		"429": status(http.StatusTooManyRequests), "502": status(http.StatusBadGateway), "short": cut(9), "short without a length": cut(9, "Content-Length"),
		"closed":                   func(http.ResponseWriter, *http.Request, http.HandlerFunc) { panic(http.ErrAbortHandler) },
		"hangs before the headers": hang,
		"hangs in the body": func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
			cut(9)(w, req, normal)
			hang(w, req, normal)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, limits := newFaultyRegistry(t), quickLimits
			limits.stall, limits.span = 200*time.Millisecond, time.Minute // a slow host only adds attempts
			var failed sync.Map
			r.Inject(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
				probe := httptest.NewRecorder()
				normal(probe, req)
				if _, again := failed.LoadOrStore(fmt.Sprint(req.URL.Path, probe.Code), true); again || probe.Code != http.StatusOK {
					normal(w, req)
				} else {
					fault(w, req, normal)
				}
			})
			img, err := pullWithin(t, r.Host, limits)
			wantLayers(t, img, err, r.layer)
		})
	}
}

func TestRegistryFailuresAreRetriedUnlessKnownToBePermanent(t *testing.T) {
	t.Parallel()
	raw := func(text string) testimage.Fault {
		return func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = conn.Write([]byte(text))
				_ = conn.Close()
			}
		}
	}
	page := raw("HTTP/1.0 200 OK\r\nContent-Length: 6\r\n\r\n<html>")
	for i, c := range []struct {
		path    string
		fault   testimage.Fault
		retried bool
	}{
		{"/token", page, true},
		{"/manifests/", page, true},
		{"/manifests/", raw("not HTTP\r\n\r\n"), true},
		{"/blobs/", status(499), true},
		{"/token", status(http.StatusUnauthorized), false},
		{"/manifests/", status(http.StatusNotFound), false},
		{"/manifests/", raw("HTTP/1.0 200 OK\r\n\r\n" + strings.Repeat(" ", maxDocumentBytes+1)), false},
		{"/manifests/", raw("HTTP/1.0 401 Unauthorized\r\nWww-Authenticate: Bearer realm=\"none:\"\r\n\r\n"), false},
	} {
		r := newFaultyRegistry(t)
		r.Inject(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
			if strings.Contains(req.URL.Path, c.path) {
				c.fault(w, req, normal)
			} else {
				normal(w, req)
			}
		})
		if _, err := pullWithin(t, r.Host, quickLimits); err == nil || strings.Contains(err.Error(), "3 attempts") != c.retried {
			t.Errorf("case %d: %v", i, err)
		}
	}
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	if _, err := pullWithin(t, untrusted.Listener.Addr().String(), quickLimits); err == nil || strings.Contains(err.Error(), "attempts") {
		t.Errorf("an untrusted certificate: %v", err)
	}
}

func TestAttemptsAreBounded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fault    testimage.Fault
		requests int64
		want     string
	}{
		{status(http.StatusServiceUnavailable), 3, "HTTP 503 (3 attempts"},
		{status(http.StatusForbidden), 1, "denied access"},
		{func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
			req.Header.Del("Range")
			cut(5000)(w, req, normal)
		}, 3, "interrupted at byte 5000"},
	} {
		r := newFaultyRegistry(t)
		requests := r.onLayer(c.fault)
		_, err := pullWithin(t, r.Host, quickLimits)
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "signature") || requests.Load() != c.requests {
			t.Errorf("%d requests and %v; want %d and %q", requests.Load(), err, c.requests, c.want)
		}
	}
	r, limits := newFaultyRegistry(t), quickLimits
	r.Inject(hang)
	limits.stall = 50 * time.Millisecond
	if _, err := pullWithin(t, r.Host, limits); !strings.Contains(fmt.Sprint(err), "sent nothing for 50ms (3 attempts") {
		t.Errorf("a silent registry: %v", err)
	}
}

func TestRefusedConnectionsAreRetried(t *testing.T) {
	t.Parallel()
	// The local port of a connection is reserved, and nothing listens on it.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", testimage.NewRegistry(t).Host)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := pullWithin(t, conn.LocalAddr().String(), quickLimits); !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), "3 attempts") {
		t.Errorf("got %v", err)
	}
}

func TestRegistryErrorsMaskCredentials(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/token", "/manifests/", "/blobs/"} {
		r := newFaultyRegistry(t)
		r.Inject(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
			_, sent, ok := strings.Cut(req.Header.Get("Authorization"), " ")
			if !ok || !strings.Contains(req.URL.Path, path) {
				normal(w, req)
				return
			}
			w.WriteHeader(http.StatusBadRequest)
			_, _ = fmt.Fprintf(w, `{"errors": [{"code": "DENIED", "message": "<%s %s>"}]}`, sent, testimage.Credentials)
		})
		if _, err := pullWithin(t, r.Host, quickLimits); !strings.Contains(fmt.Sprint(err), "<*** robot:***>") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestAPinnedManifestIsVerified(t *testing.T) {
	t.Parallel()
	r := newFaultyRegistry(t)
	r.Inject(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) { _, _ = w.Write([]byte("{}")) })
	if _, err := pull(t, r.Host+"/shop@"+digest.FromString("other").String(), testimage.Credentials, "", ""); !errors.Is(err, errMismatch) {
		t.Errorf("got %v", err)
	}
}
