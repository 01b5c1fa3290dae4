package route

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

// SilentWithin is how long a server of another region may say nothing; more than mirrorAnswerWithin in package server.
const SilentWithin = 3 * time.Second

// regionTransport sends the calls of the federation, all of which may be repeated, to
// one of a region's servers, and stays with it while it answers. One that is silent is
// left alone for a while, and the call goes on to the next.
type regionTransport struct {
	s      *Router
	region string
	dirs   *neighbours.Directories // nil: none

	mu    sync.Mutex
	first string // with which the next call begins: the one that answered last
}

// RoundTrip implements http.RoundTripper. It tries each server once at most. One that
// says "unavailable" is alive and may see no leader: the next call begins elsewhere.
func (r *regionTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	addrs := r.order()
	if len(addrs) == 0 {
		return nil, fmt.Errorf("region %s: no known servers: %w", r.region, starling.ErrUnavailable)
	}
	var errs []error
	for i, addr := range addrs {
		try, err := repeat(req)
		if err != nil {
			return nil, err
		}
		res, err := r.try(try, addr, len(addrs) > 1)
		if err == nil {
			r.s.suspects.clear(addr)
			if res.StatusCode == http.StatusServiceUnavailable {
				addr = addrs[(i+1)%len(addrs)]
			}
			r.begin(addr)
			return res, nil
		}
		r.s.suspectUnlessCancelled(req.Context(), addr)
		errs = append(errs, err)
		if req.Context().Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// order lists the region's servers, those under suspicion last.
func (r *regionTransport) order() []string {
	addrs := r.s.ServersOf(r.region, r.dirs)
	r.mu.Lock()
	first := r.first
	r.mu.Unlock()
	if i := slices.Index(addrs, first); i > 0 {
		addrs = slices.Concat(addrs[i:], addrs[:i])
	}
	return r.s.suspects.last(addrs, r.s.cfg.Now())
}

// begin sets with which server the next call begins, unless that is a suspect.
func (r *regionTransport) begin(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.first = addr
}

// repeat copies a request with its body from the beginning.
func repeat(req *http.Request) (*http.Request, error) {
	try := req.Clone(req.Context())
	if req.GetBody != nil {
		body, err := req.GetBody()
		if err != nil {
			return nil, fmt.Errorf("request body: %w", err)
		}
		try.Body = body
	}
	return try, nil
}

// try sends a request to one server, which may be silent for SilentWithin, before its
// answer and in the middle of it. If there are others, one that ignores pings is given up sooner.
func (r *regionTransport) try(req *http.Request, addr string, others bool) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	silent := time.AfterFunc(SilentWithin, func() {
		r.s.Suspect(addr)
		cancel(errSilent)
	})
	res, err := rpc.Watched(req.WithContext(ctx), r.s.inRegion(r.region, addr), func(ctx context.Context) error {
		if await := r.s.cfg.AwaitSilence; others && await != nil && await(ctx, addr) {
			return errSilent
		}
		return nil
	})
	if err != nil {
		silent.Stop()
		cancel(nil)
		return nil, err
	}
	res.Body = &heard{rpc.CancelOnClose(res.Body, cancel), silent}
	return res, nil
}

// heard is the body of an answer that must not fall silent.
type heard struct {
	io.ReadCloser
	silent *time.Timer
}

// Read implements io.Reader.
func (h *heard) Read(b []byte) (int, error) {
	n, err := h.ReadCloser.Read(b)
	if n > 0 && err == nil {
		h.silent.Reset(SilentWithin)
	}
	return n, err
}

// Close implements io.Closer.
func (h *heard) Close() error {
	h.silent.Stop()
	return h.ReadCloser.Close()
}
