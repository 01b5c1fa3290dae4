package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	acceptPause = 50 * time.Millisecond // after an error such as too many open files
	// closeTimeout is how long a closed proxy lets connections finish. The app's own stop ends them sooner.
	closeTimeout = starling.MaxStopTimeout
)

// server is a running proxy.
type server struct {
	address string // as in Launch
	public  net.Listener
	pool    *pool
	log     *slog.Logger
	close   context.CancelFunc
}

// Serve forwards connections of public as requests on control say, until ctx ends or a request closes the proxy.
// It then closes both listeners and returns when the last connection has ended.
func Serve(ctx context.Context, address string, public, control net.Listener, log *slog.Logger) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &server{address: address, public: public, pool: newPool(), log: log, close: cancel}
	web, requests := newHTTPServer(s.pool, log), &connQueue{conns: make(chan net.Conn), done: ctx.Done(), addr: public.Addr()}
	var work sync.WaitGroup
	work.Go(func() { _ = web.Serve(requests) }) // fails only once the queue is closed
	work.Go(func() {
		s.accept(control, func(c net.Conn) { work.Go(func() { s.answer(ctx, c) }) })
	})
	work.Go(func() {
		s.awaitRoutes(ctx)
		s.accept(public, func(c net.Conn) {
			if r := s.pool.currentRoutes(); r.Protocol == starling.ProxyHTTP {
				requests.put(c)
			} else {
				work.Go(func() { forwardTCP(s.pool, c, r.ProxyProtocol) })
			}
		})
	})
	<-ctx.Done()
	s.pool.close()
	_, _ = public.Close(), control.Close() // a request may have closed them already
	grace, stop := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer stop()
	if err := web.Shutdown(grace); err != nil {
		log.Warn("requests were still running when the proxy exited", "error", err)
	}
	go func() { work.Wait(); s.awaitIdle(grace); stop() }()
	<-grace.Done()
}

// awaitRoutes leaves connections in the listen queue until the protocol is known.
func (s *server) awaitRoutes(ctx context.Context) {
	for {
		s.pool.mu.Lock()
		known, changed := s.pool.routes.Protocol != "", s.pool.changed
		s.pool.mu.Unlock()
		if known {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// awaitIdle waits for upgraded connections, which http.Server.Shutdown does not track.
func (s *server) awaitIdle(ctx context.Context) {
	s.pool.route(Routes{})
	s.pool.awaitDrained(ctx, "")
}

func (s *server) accept(ln net.Listener, handle func(net.Conn)) {
	for failing := false; ; {
		c, err := ln.Accept()
		switch {
		case err == nil:
			failing = false
			handle(c)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			if !failing {
				s.log.Error("the proxy cannot accept connections", "error", err)
			}
			failing = true
			time.Sleep(acceptPause)
		}
	}
}

// answer serves one control request. Its connection ends early if the agent goes away or the proxy closes.
func (s *server) answer(life context.Context, c net.Conn) {
	defer c.Close()
	var req request
	if c.SetReadDeadline(time.Now().Add(controlTimeout)) != nil || json.NewDecoder(io.LimitReader(c, maxMessageBytes)).Decode(&req) != nil ||
		c.SetReadDeadline(time.Time{}) != nil {
		return // the agent reports the missing answer
	}
	ctx, cancel := context.WithCancel(life)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, c) // only its end matters
		cancel()
	}()
	switch {
	case req.Routes != nil:
		s.pool.route(*req.Routes)
	case req.Drain != 0:
		s.pool.awaitDrained(ctx, strconv.Itoa(req.Drain))
	case req.Watch:
		<-ctx.Done()
	case req.Close:
		_ = s.public.Close() // before the answer, so that the port is free; fails only if it is closed
		s.close()
	}
	_ = json.NewEncoder(c).Encode(Status{PID: os.Getpid(), Address: s.address}) // fails only if the agent is gone
}

// connQueue is a net.Listener for connections that were accepted elsewhere.
type connQueue struct {
	conns chan net.Conn
	done  <-chan struct{}
	addr  net.Addr
}

func (q *connQueue) put(c net.Conn) {
	select {
	case q.conns <- c:
	case <-q.done:
		_ = c.Close() // nothing was read or written
	}
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Close() error   { return nil }
func (q *connQueue) Addr() net.Addr { return q.addr }
