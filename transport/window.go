package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
)

const (
	// windowGain is the target window in bandwidth-delay products. It exceeds 2 because quic-go
	// returns credit only after a quarter of the window has been read.
	windowGain = 2.5
	// coalescePerRoundTrip counts the receive delay of both ends, and once more for the lateness of their timers.
	coalescePerRoundTrip = 3
	// While CPU is the limit, packets queue for the process and not for the link. A larger window then saves
	// window updates, and lets the sender write more at once.
	saturatedWindowGain  = 4
	saturatedWindowBytes = 1 << 20 // at least
	// minWindowSample is the shortest interval over which the receive rate is measured.
	minWindowSample = 20 * time.Millisecond
)

// adaptiveWindow sizes the receive window of one connection by its bandwidth-delay product.
//
// quic-go's own tuning uses the smoothed round trip, which includes the queue that the window itself causes, so it
// always reaches the maximum. This uses the minimum round trip: the window stays small on a near or saturated path.
// The limit is on the connection because quic-go has no hook for stream windows. Every stream of such a connection
// must therefore be read or closed promptly.
type adaptiveWindow struct {
	budget   *windowBudget
	load     *cpuload.Gauge
	coalesce time.Duration // adds to every round trip under load

	sizeBytes   atomic.Uint64
	targetBytes atomic.Uint64

	mu          sync.Mutex
	minRTT      time.Duration
	sampleStart time.Time
	sampleBytes int
}

// windowConfig returns the QUIC settings for a new connection of a lane, and its window; nil if that is not adaptive.
func (e *Endpoint) windowConfig(lane int) (*quic.Config, *adaptiveWindow) {
	q := e.diallingCfg.Clone()
	if !e.cfg.AdaptiveWindow || lane < laneBlob {
		return q, nil
	}
	w := &adaptiveWindow{budget: e.budget, load: e.cfg.Load, coalesce: e.cfg.ReceiveCoalesce}
	w.sizeBytes.Store(uint64(e.cfg.MaxStreamWindowBytes))
	if w.load.Saturated() {
		w.sizeBytes.Store(max(w.sizeBytes.Load(), saturatedWindowBytes))
	}
	q.InitialStreamReceiveWindow, q.MaxStreamReceiveWindow = maxStreamWindowBytes, maxStreamWindowBytes
	q.InitialConnectionReceiveWindow, q.MaxConnectionReceiveWindow = w.sizeBytes.Load(), maxStreamWindowBytes
	q.AllowConnectionWindowIncrease = w.grow
	return q, w
}

// attachWindow gives a new link its window, if any. A link that is dialled under load may never see an empty queue,
// so it inherits the minimum round trip of older links to the same peer.
func (e *Endpoint) attachWindow(l *link, w *adaptiveWindow) {
	if w == nil {
		return
	}
	l.window, w.minRTT = w, l.quic.ConnectionStats().MinRTT
	e.mu.Lock()
	defer e.mu.Unlock()
	for other := range e.links {
		if other.peer.Name == l.peer.Name && other.peer.Region == l.peer.Region {
			w.minRTT = min(w.minRTT, other.quic.ConnectionStats().MinRTT)
		}
	}
}

// received counts n bytes that were read from q and updates the target. w may be nil.
func (w *adaptiveWindow) received(q *quic.Conn, n int) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sampleBytes += n
	elapsed := time.Since(w.sampleStart)
	if elapsed < max(minWindowSample, w.minRTT) {
		return
	}
	w.minRTT = min(w.minRTT, q.ConnectionStats().MinRTT)
	rate := float64(w.sampleBytes) / elapsed.Seconds()
	target := uint64(windowGain * rate * (w.minRTT + coalescePerRoundTrip*w.coalesce).Seconds())
	if w.load.Saturated() {
		target = max(saturatedWindowGain*target, saturatedWindowBytes)
	}
	w.targetBytes.Store(target)
	w.sampleStart, w.sampleBytes = time.Now(), 0
}

// grow is quic.Config.AllowConnectionWindowIncrease, which must not call methods of q.
func (w *adaptiveWindow) grow(q *quic.Conn, delta uint64) bool {
	if w.sizeBytes.Load() >= w.targetBytes.Load() || !w.budget.grow(q, delta) {
		return false
	}
	w.sizeBytes.Add(delta)
	return true
}
