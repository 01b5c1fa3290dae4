package stripe

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

const (
	maxDials    = 48          // subflows of one group being opened at a time
	redialPause = time.Second // after a subflow could not be opened, or has closed
)

// Config describes one end of a group.
type Config struct {
	Primary *quic.Conn
	Pool    *Pool
	// Dial opens a subflow, which the peer passes to its Group.Serve. It is nil on the accepting side.
	Dial func(context.Context) (Subflow, error)
	// BusyCode resets a stream for which the pool has no memory.
	BusyCode quic.StreamErrorCode
	// Fail closes the primary connection.
	Fail func(error)
}

// Group is one end of a primary connection with its subflows. It ends with the primary connection.
type Group struct {
	cfg      Config
	ctx      context.Context
	turn     chan struct{} // held by the one stream that is dispatching a segment
	segments chan frame    // to whichever subflow is free
	changed  signal        // the window has room, or a subflow has closed

	mu        sync.Mutex
	streams   map[int64]*Stream
	subflows  int // that take segments
	dialling  int
	dialAfter time.Time
	peer      status

	control    controller
	round      round
	roundStart time.Time
	inFlight   int64     // payload bytes on subflows, not yet acknowledged
	sendAt     time.Time // pacing: when the next segment is due
	lastBulk   time.Time // of the last large write
	bulkBytes  int64     // in large writes since the last pause
}

// NewGroup returns a group without subflows. They are opened once either side sends bulk data.
func NewGroup(cfg Config) *Group {
	return &Group{
		cfg: cfg, ctx: cfg.Primary.Context(), turn: make(chan struct{}, 1), segments: make(chan frame), changed: newSignal(),
		streams: map[int64]*Stream{}, peer: status{limit: maxSubflows},
	}
}

// Stats returns the number of subflows, and the fraction of its packets that the peer reports as lost.
func (g *Group) Stats() (subflows int, inboundLoss float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.subflows, float64(g.peer.loss) / math.MaxUint16
}

// status is what the next frame reports.
func (g *Group) status() status {
	g.mu.Lock()
	defer g.mu.Unlock()
	return status{uint16(g.wanted()), uint16(g.cfg.Pool.share()), uint16(math.Round(g.control.loss.rate() * math.MaxUint16))}
}

// received records the peer's status and returns the frame's stream, or nil if it is closed.
func (g *Group) received(h header) *Stream {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peer = h.status
	g.dialMore()
	return g.streams[h.stream]
}

// dialMore opens the subflows that either side wants and both accept. The caller holds mu.
func (g *Group) dialMore() {
	if g.cfg.Dial == nil {
		return
	}
	target := min(max(g.wanted(), int(g.peer.wanted)), g.cfg.Pool.share(), int(g.peer.limit))
	for g.subflows+g.dialling < target && g.dialling < maxDials && !time.Now().Before(g.dialAfter) {
		g.dialling++
		go g.dial()
	}
}

// dial opens and serves one subflow. If it cannot be opened, the data uses the existing connections.
func (g *Group) dial() {
	s, err := g.cfg.Dial(g.ctx)
	g.mu.Lock()
	g.dialling--
	if err != nil {
		g.dialAfter = time.Now().Add(redialPause)
		g.mu.Unlock()
		return
	}
	g.attach()
	g.mu.Unlock()
	g.run(s)
}

// Serve uses a subflow that the peer has opened, and returns when it has ended.
func (g *Group) Serve(s Subflow) {
	g.mu.Lock()
	g.attach()
	g.mu.Unlock()
	g.run(s)
}

// attach counts a new subflow. The caller holds mu.
func (g *Group) attach() {
	if g.subflows++; g.subflows == 1 {
		g.cfg.Pool.groups.Add(1)
	}
}

// detachAbove stops counting one subflow if there are more than keep, and reports whether it did.
func (g *Group) detachAbove(keep int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.subflows <= keep {
		return false
	}
	if g.subflows--; g.subflows == 0 {
		g.cfg.Pool.groups.Add(-1)
	}
	g.dialAfter = time.Now().Add(redialPause)
	g.changed.notify()
	return true
}
