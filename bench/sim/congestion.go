package sim

import (
	"math"
	"time"
)

// These constants mirror package transport/stripe and quic-go.
const (
	payloadShare       = 0.95 // of a link's bytes; the rest is headers and acknowledgements
	packetPayloadBytes = 1400
	renoBeta           = 0.7
	renoInitialPackets = 32

	initialSubflows    = 16
	maxSubflows        = 256 // between two caches
	cacheSubflows      = 768 // of one cache with all others
	dialsPerRound      = 24  // 48 at a time, two round trips each
	initialWindowBytes = 512 << 10
	windowGrowth       = 1.6 // per round trip
)

// MaxLoss is the most random loss that is modelled. The real sender treats more as congestion.
const MaxLoss = 0.02

// congestion is a fluid model of the sender between two caches: Reno connections under one window.
// The window's reaction to delay is not modelled here. Its effect, a fair share of a full link, is: see shareFairly.
type congestion struct {
	window       float64 // bytes
	reno         float64 // sum of the connections' windows, bytes
	steady       float64 // mean window of one connection under random loss, bytes
	subflows     float64
	mostSubflows float64
}

// newCongestion returns the initial state for a cache that exchanges chunks with the given number of peers.
func newCongestion(loss float64, peers int) congestion {
	most := float64(min(maxSubflows, max(1, cacheSubflows/peers)))
	c := congestion{window: initialWindowBytes, subflows: min(initialSubflows, most), mostSubflows: most}
	// The mean of a sawtooth that grows by a packet per round trip and shrinks to beta once in 1/loss packets.
	c.steady = packetPayloadBytes * math.Sqrt((1+renoBeta)/(2*(1-renoBeta)*loss))
	c.reno = c.subflows * min(c.steady, renoInitialPackets*packetPayloadBytes)
	return c
}

// rate is the most that may be sent, in bytes a second.
func (c *congestion) rate(rtt time.Duration) float64 { return min(c.window, c.reno) / rtt.Seconds() }

// grow accounts for round trips, or a part of one, in which rate was the limit.
func (c *congestion) grow(rounds float64) {
	if c.window <= c.reno {
		c.window *= math.Pow(windowGrowth, rounds)
	} else {
		c.subflows = min(c.subflows+min(c.subflows, dialsPerRound)*rounds, c.mostSubflows)
	}
	c.reno = min(c.reno*math.Pow(2, rounds), c.subflows*c.steady)
}
