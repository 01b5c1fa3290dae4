package route

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/forward"
)

const probeEvery = time.Second // that a leader which is slow to answer is asked for a sign of life

// ErrLeaderChanged is the cause of a request that ended because its leader was replaced.
var ErrLeaderChanged = errors.New("the leader has changed")

var errSilent = errors.New("not responding")

// toServer is a transport that sends every request to one server.
type toServer struct {
	transport http.RoundTripper
	addr      string
}

// At returns a transport to the server at a QUIC address.
func (s *Router) At(addr string) http.RoundTripper { return toServer{s.cfg.Transport, addr} }

// RoundTrip implements http.RoundTripper.
func (t toServer) RoundTrip(req *http.Request) (*http.Response, error) {
	out := req.Clone(req.Context())
	out.URL.Scheme, out.URL.Host = "http", t.addr
	res, err := t.transport.RoundTrip(out)
	if err != nil {
		if cause := context.Cause(req.Context()); errors.Is(cause, ErrLeaderChanged) || errors.Is(cause, errSilent) {
			err = cause
		}
		return nil, fmt.Errorf("server %s: %w: %w", t.addr, starling.ErrUnavailable, err)
	}
	return res, nil
}

// lastWordsWithin is how long a leader that was deposed may take to answer: it may have been asked to hand over.
const lastWordsWithin = 300 * time.Millisecond

// A leadership transfer is answered only after the leader has changed, and cannot be sent again, so it gets longer.
const (
	transferPath         = "/v1/operator/raft/transfer-leadership"
	transferAnswerWithin = 5 * time.Second
)

// toLocalLeader is a transport to the leader of this region. A request that the
// leader has not begun to answer when it is deposed or lost fails at once, rather
// than when the connection to a dead server times out.
type toLocalLeader struct {
	s    *Router
	addr string
}

// RoundTrip implements http.RoundTripper.
func (t toLocalLeader) RoundTrip(req *http.Request) (*http.Response, error) {
	grace := lastWordsWithin
	if req.URL.Path == transferPath {
		grace = transferAnswerWithin
	}
	return rpc.Watched(req, t.s.At(t.addr), func(ctx context.Context) error {
		for ctx.Err() == nil {
			elected := t.s.cfg.Raft.Leadership()
			if p, ok := t.s.cfg.Raft.Leader(); !ok || p.Addr != t.addr {
				if retry.Sleep(ctx, grace) != nil {
					return nil
				}
				return ErrLeaderChanged
			}
			select {
			case <-elected:
			case <-ctx.Done():
			}
		}
		return nil
	})
}

// toRemoteLeader is a transport to the leader of another region. While the answer has
// not begun, which may rightly take long, the leader must say now and then that it is
// alive; a request to a dead one would hang until its connection times out. Only one that
// does harm if sent twice is given up no sooner.
type toRemoteLeader struct {
	s            *Router
	region, addr string
}

// RoundTrip implements http.RoundTripper.
func (t toRemoteLeader) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := rpc.Watched(req, t.s.inRegion(t.region, t.addr), func(ctx context.Context) error {
		for forward.Harmless(req) && retry.Sleep(ctx, probeEvery) == nil {
			if _, err := t.s.statusOf(ctx, t.region, t.addr); err != nil && ctx.Err() == nil {
				return errSilent
			}
		}
		return nil
	})
	if err != nil {
		t.s.suspectUnlessCancelled(req.Context(), t.addr)
		t.s.hints.put(t.region, "", time.Time{})
	}
	return res, err
}

// toLeader is a transport to whoever leads a region, for what servers ask each other: their requests have no body, or
// GetBody. It fails with ErrNotLeader at once where this server leads: its caller has won the lead meanwhile.
type toLeader struct {
	s      *Router
	region string
}

// RoundTrip implements http.RoundTripper.
func (t toLeader) RoundTrip(req *http.Request) (res *http.Response, err error) {
	err = forward.Do(req, LeaderTimeout, forward.Route{
		Find: func(ctx context.Context) (http.RoundTripper, error) {
			via, err := t.s.wayTo(ctx, t.region)
			if err == nil && via == nil {
				err = fmt.Errorf("%w: %w", starling.ErrNotLeader, ErrLeaderChanged)
			}
			return via, err
		},
		There: func(via http.RoundTripper) error {
			out := req.Clone(req.Context())
			if req.GetBody != nil {
				if out.Body, err = req.GetBody(); err != nil {
					return fmt.Errorf("read the request: %w", err)
				}
			}
			res, err = via.RoundTrip(out)
			return err
		},
	})
	return res, err
}
