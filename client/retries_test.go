package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// faultyServer applies a fault to its first requests, on virtual time.
type faultyServer struct {
	fault           http.HandlerFunc
	faults          int64
	http2           bool
	requests, dials atomic.Int64
	refusedDials    atomic.Int64 // how many of the next ones fail
}

func (s *faultyServer) start(t *testing.T) *Client {
	var network pipenet.Network
	var protocols http.Protocols
	protocols.SetHTTP1(!s.http2)
	protocols.SetUnencryptedHTTP2(s.http2)
	server := &http.Server{Protocols: &protocols, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.requests.Add(1) <= s.faults {
			s.fault(w, r)
		} else {
			respondWith(200, "{}")(w, r)
		}
	})}
	listener := network.Listen("", "api.test:80")
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	c, err := New(Config{Addr: "http://api.test"})
	if err != nil {
		t.Fatal(err)
	}
	c.bulk.template.Proxy, c.bulk.template.Protocols = nil, &protocols
	c.bulk.template.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		if s.dials.Add(1); s.refusedDials.Add(-1) >= 0 {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return network.DialContext(ctx, "", addr)
	}
	return c.WithRetries(nil)
}

func respondWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func resetConnection(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func neverRespond(w http.ResponseWriter, r *http.Request) {
	respondWith(200, "")(w, r) // stays in the buffer
	<-r.Context().Done()
}

func callOfPush(ctx context.Context, c *Client, name string) (err error) {
	switch d := starling.DigestOf(nil); name {
	case "lookup":
		_, err = c.App(ctx, "web")
	case "missing":
		_, err = c.MissingChunks(ctx, []starling.Digest{d})
	case "chunk":
		err = c.PutChunk(ctx, d, make([]byte, 1<<20))
	case "patch":
		err = c.PutEncodedChunk(ctx, starling.Chunk{Digest: d}, EncodedChunk{Data: []byte("x"), Bases: []starling.Digest{d}})
	case "manifest":
		_, err = c.RegisterArtifact(ctx, "web", []byte("{}"))
	case "not idempotent":
		_, err = c.Submit(ctx, starling.Submission{})
	}
	return err
}

func TestEveryRequestOfAPushSurvivesFaults(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"reset": resetConnection, "stall": neverRespond,
		"502": respondWith(502, "<html>"), "503": respondWith(503, `{"message":"no upstream"}`), "504": respondWith(504, ""),
		"truncated request": respondWith(400, `{"kind":"invalid","field":"body"}`),
		"stalled response": func(w http.ResponseWriter, r *http.Request) {
			respondWith(200, "{")(w, r)
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		},
	} {
		for _, call := range []string{"lookup", "missing", "chunk", "patch", "manifest"} {
			for _, http2 := range []bool{false, true} {
				bubble.Test(t, func(t *testing.T) {
					s := faultyServer{fault: fault, faults: 2, http2: http2}
					if err := callOfPush(t.Context(), s.start(t), call); err != nil || s.requests.Load() != 3 || s.dials.Load() != 3 {
						t.Errorf("%s, %s, HTTP/2 %v: %d requests on %d connections: %v", name, call, http2, s.requests.Load(), s.dials.Load(), err)
					}
				})
			}
		}
	}
}

func TestRetriesAreBounded(t *testing.T) {
	unavailable := respondWith(503, `{"kind":"unavailable"}`)
	for i, c := range []struct {
		call    string
		fault   http.HandlerFunc
		seconds int // of virtual time
	}{
		{"chunk", respondWith(401, `{"kind":"unauthorized"}`), 0},
		{"chunk", respondWith(413, ""), 0},
		{"lookup", unavailable, 0},
		{"patch", unavailable, 0},
		{"not idempotent", resetConnection, 0},
		{"lookup", resetConnection, 5},
		{"manifest", unavailable, 60},
		{"lookup", respondWith(502, ""), 60},
		{"chunk", neverRespond, 31 + 61 + 121},
	} {
		bubble.Test(t, func(t *testing.T) {
			s, began := faultyServer{fault: c.fault, faults: 1000}, time.Now()
			api := s.start(t)
			if err := callOfPush(t.Context(), api, c.call); err == nil || int(time.Since(began).Seconds()) != c.seconds {
				t.Errorf("case %d: after %s: %v", i, time.Since(began), err)
			}
			s.requests.Store(0)
			if err := callOfPush(t.Context(), api, c.call); err == nil || s.requests.Load() != 1 {
				t.Errorf("case %d: the next call made %d requests: %v", i, s.requests.Load(), err)
			}
		})
	}
}

func TestRefusedConnectionsAreRetriedOnlyAfterAResponse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var s faultyServer
		c := s.start(t)
		s.refusedDials.Store(1)
		if err := callOfPush(t.Context(), c, "lookup"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatal(err)
		}
		err := callOfPush(t.Context(), c, "lookup")
		s.refusedDials.Store(10)
		if err := errors.Join(err, callOfPush(t.Context(), c, "chunk")); err != nil {
			t.Fatal(err)
		}
	})
}

func TestSlowTransferIsNotAStall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := faultyServer{faults: 1, fault: func(w http.ResponseWriter, r *http.Request) {
			for err := error(nil); err == nil; time.Sleep(time.Second) {
				_, err = io.CopyN(io.Discard, r.Body, 4096)
			}
			for range 100 {
				time.Sleep(time.Second)
				_, _ = w.Write(make([]byte, 4096))
			}
		}}
		if err := callOfPush(t.Context(), s.start(t), "chunk"); err != nil || s.requests.Load() != 1 {
			t.Errorf("%d requests: %v", s.requests.Load(), err)
		}
	})
}
