package proxy

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Doubt is set while the health checks of the backends time out. A backend that still answers requests is only busy,
// and keeps its clients. One that answers none hangs: its clients get 503 until it answers or the doubt ends.
type Doubt struct {
	MaxSilence time.Duration `json:"max_silence"`
	NotBefore  time.Time     `json:"not_before,omitzero"` // the end of the release's warm-up
}

// silence is how long a backend has left requests unanswered. It is measured only during a Doubt.
type silence struct {
	measured atomic.Bool // spares other responses the lock

	// Guarded by pool.mu:
	doubt *Doubt    // a removed backend keeps its last one
	since time.Time // the start of the doubt, the last answer, or the first request after either
	asked bool      // a request was sent at since
}

func (s *silence) follow(d *Doubt) {
	if s.doubt == nil {
		s.since, s.asked = time.Now(), false
	}
	s.doubt = d
	s.measured.Store(d != nil)
}

func (s *silence) ask() {
	if s.doubt != nil && !s.asked {
		s.since, s.asked = time.Now(), true
	}
}

// left returns how much longer the silence may last. It is unlimited without a doubt.
func (s *silence) left() (left time.Duration, limited bool) {
	if s.doubt == nil {
		return 0, false
	}
	return max(s.doubt.MaxSilence-time.Since(s.since), time.Until(s.doubt.NotBefore)), true
}

// hangs is false for a backend that nobody has asked.
func (s *silence) hangs() bool {
	left, limited := s.left()
	return s.asked && limited && left <= 0
}

// allHang reports whether a request has nothing to wait for. It needs mu.
func (p *pool) allHang() bool {
	for _, b := range p.backends {
		if !b.silence.hangs() {
			return false
		}
	}
	return len(p.backends) > 0 && len(p.routes.Restarting) == 0
}

// answered follows the head of a response.
func (p *pool) answered(b *backend) {
	if b.unanswered.answered(); b.silence.measured.Load() {
		p.mu.Lock()
		defer p.mu.Unlock()
		b.silence.since, b.silence.asked = time.Now(), false
	}
}

// awaitHang follows a request that was sent during a Doubt. It returns false when ctx or the doubt ends first.
func (p *pool) awaitHang(ctx context.Context, b *backend) bool {
	for {
		p.mu.Lock()
		left, limited := b.silence.left()
		p.mu.Unlock()
		if left <= 0 {
			return limited
		}
		select {
		case <-time.After(left):
		case <-ctx.Done():
			return false
		}
	}
}

// readResponseHead fails with errUnavailable if the request was sent during a Doubt, and the app hangs.
func (x *exchange) readResponseHead(app *upstream) ([]byte, error) {
	if !app.doubted {
		return readHead(app.conn, plausibleResponse, errBadResponse)
	}
	ctx, cancel := context.WithCancel(context.Background())
	interrupted := make(chan bool)
	go func() {
		hung := x.pool.awaitHang(ctx, app.backend)
		if hung {
			app.readUntil(time.Unix(1, 0))
		}
		interrupted <- hung
	}()
	head, err := readHead(app.conn, plausibleResponse, errBadResponse)
	if cancel(); <-interrupted {
		return nil, errUnavailable
	}
	return head, err
}

// failIfHung ends a stream that was routed during a Doubt, if the app hangs before it responds.
func (st *stream) failIfHung(b *backend) {
	ctx, cancel := context.WithCancel(context.Background())
	st.stopWaiting = cancel
	go func() {
		if !st.session.pool.awaitHang(ctx, b) {
			return
		}
		st.session.locked(func() {
			if ctx.Err() != nil || st.responding {
				return
			}
			if st.app.id != 0 {
				st.app.peer.reset(st.app.id, http2.ErrCodeCancel)
			}
			st.fail(errUnavailable)
		})
	}()
}

// unansweredAfter is when a request without a response head counts as an error. The request itself continues.
const unansweredAfter = time.Minute

// await notes a request until it is counted, so that a release that hangs is seen even if its clients never give up.
func (c *counter) await(r *record) {
	if r.request.events || r.request.grpc && !r.request.deadline { // a stream may have nothing to send yet
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*record]struct{}{}
	}
	c.open[r] = struct{}{}
}

// checkWaiting counts the requests that have waited for unansweredAfter, and returns the number of other slow ones by release.
func (c *counter) checkWaiting() map[string]int64 {
	c.mu.Lock()
	open := slices.Collect(maps.Keys(c.open))
	c.mu.Unlock()
	waiting := map[string]int64{}
	for _, r := range open {
		r.update(func() outcome {
			switch waited := r.waited(); {
			case r.status != 0:
			case waited >= unansweredAfter:
				c.count(r, failed)
			case waited >= starling.SlowResponse && !r.probe:
				waiting[r.routes.Release]++
			}
			return ""
		})
	}
	return waiting
}
