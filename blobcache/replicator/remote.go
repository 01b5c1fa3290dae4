package replicator

import (
	"math"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

const (
	// A request is kept in flight for as many bytes as arrived within a horizon, which is longer than a
	// chunk takes on a path with spare capacity. So the window grows until the path is full.
	horizonRoundTrips = 5
	horizonBase       = 200 * time.Millisecond

	// Throughput is averaged over about rateHistory, and reported once a transfer has reached one of these sizes.
	rateHistory  = 20 * time.Second
	minRateTime  = 3 * time.Second
	minRateBytes = 32 << 20
)

// remote is what a cache has measured of the path from one other region. It does no I/O.
type remote struct {
	link           rpc.CacheLink
	requests       int
	requestedBytes int64

	recentBytes float64 // of chunks, decaying with the horizon
	recentAt    time.Time
	latency     time.Duration // of a chunk, smoothed; 0: unknown

	// The throughput sample of the current transfer.
	sampleAt                   time.Time
	sampleBytes, sampleSeconds float64
}

func (m *remote) recent(now time.Time) float64 {
	horizon := horizonBase + horizonRoundTrips*m.link.RTT
	return m.recentBytes * math.Exp(-float64(now.Sub(m.recentAt))/float64(horizon))
}

// hasRoom reports whether another chunk may be requested. floorBytes may be in flight on any path.
func (m *remote) hasRoom(now time.Time, floorBytes int64) bool {
	return m.requests < regionInFlight && m.requestedBytes < floorBytes+int64(m.recent(now))
}

// hedgeAfter is how long a request to another region may take before this one is asked too.
func (m *remote) hedgeAfter() time.Duration {
	if m.latency == 0 {
		return 2 * time.Second
	}
	return max(time.Second, 3*m.latency)
}

func (m *remote) begin(now time.Time, chunkBytes int) {
	if m.requests == 0 {
		m.resetSample(now)
	}
	m.requests++
	m.requestedBytes += int64(chunkBytes)
}

// received records a chunk for which wireBytes crossed the path.
func (m *remote) received(now time.Time, chunkBytes int, wireBytes int64, took time.Duration) {
	if m.latency == 0 {
		m.latency = took
	}
	m.latency += (took - m.latency) / 8
	m.recentBytes, m.recentAt = m.recent(now)+float64(chunkBytes), now
	m.link.Bytes += wireBytes
	// Small patches are limited by round trips and CPU, and say nothing about the path's capacity.
	if wireBytes < int64(chunkBytes)/16 {
		m.resetSample(now)
		return
	}
	elapsed := now.Sub(m.sampleAt).Seconds()
	decay := math.Exp(-elapsed / rateHistory.Seconds())
	m.sampleAt, m.sampleBytes, m.sampleSeconds = now, m.sampleBytes*decay+float64(wireBytes), m.sampleSeconds*decay+elapsed
	if m.sampleSeconds >= minRateTime.Seconds() || m.sampleBytes >= minRateBytes && m.sampleSeconds > 0 {
		m.link.BytesPerSecond = int64(m.sampleBytes / m.sampleSeconds)
	}
}

// end records that a request has ended. Time lost to a failure does not count against the path's throughput.
func (m *remote) end(now time.Time, chunkBytes int, failed bool) {
	m.requests--
	m.requestedBytes -= int64(chunkBytes)
	if failed {
		m.resetSample(now)
	}
}

func (m *remote) resetSample(now time.Time) { m.sampleAt, m.sampleBytes, m.sampleSeconds = now, 0, 0 }
