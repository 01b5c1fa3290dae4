package membership

import (
	"sync"
	"time"
)

const (
	// minPacedBytes exempts packets with a few messages, such as new goals or one member's failure.
	minPacedBytes = 600
	// idleLateness is how late a timer may fire on a host that has CPU time to spare.
	idleLateness = 2 * time.Millisecond
	// pauseGain is the pause after a packet, in units of the scheduling delay.
	pauseGain = 20
	maxPause  = time.Second
)

// pacer slows a flood of gossip down while this host is short of CPU.
//
// When hundreds of members change at once, memberlist sends full packets at a fixed rate. On busy hosts that
// delays probes, whose failures are more gossip: the pool never recovers. The pacer measures how late its own
// sleeps end, and pauses memberlist's gossip goroutine in proportion. Probes and their answers never wait.
type pacer struct {
	packetCodec

	mu         sync.Mutex
	lateness   time.Duration // moving average
	measuredAt time.Time
}

// pause sleeps for the pacing delay after packet was sent. It returns early on shutdown.
func (p *pacer) pause(packet []byte, closed <-chan struct{}) {
	if len(packet) < minPacedBytes || !p.isBroadcast(packet) {
		return
	}
	wait, began := p.due(), time.Now()
	select {
	case <-time.After(wait):
		p.observe(time.Since(began) - wait)
	case <-closed:
	}
}

// due returns the length of the next pause. It is never zero, so that lateness is still measured on an idle host.
func (p *pacer) due() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.measuredAt) > 3*maxPause { // the flood is over
		p.lateness = 0
	}
	return min(max(pauseGain*(p.lateness-idleLateness), time.Millisecond), maxPause)
}

func (p *pacer) observe(lateness time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.measuredAt = time.Now()
	p.lateness += (min(lateness, maxPause/pauseGain+idleLateness) - p.lateness) / 4
}

// isBroadcast reports whether an outgoing packet contains only gossip. Gossip is also piggybacked on probes, so size
// does not distinguish them. A packet that cannot be parsed counts as a probe.
func (p *pacer) isBroadcast(packet []byte) bool {
	b := p.firstMessage(packet)
	return len(b) > 0 && (b[0] == suspectMessage || b[0] == aliveMessage || b[0] == deadMessage || b[0] == userMessage)
}
