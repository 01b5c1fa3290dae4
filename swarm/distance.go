package swarm

import "time"

// A request to a distant source moves no data for one round trip. Extra requests cover that time.
const (
	latencyGain = 2                      // extra bytes in flight, in bandwidth-delay products
	maxLatency  = 100 * time.Millisecond // a longer wait within a region is queueing, not distance
)

const (
	slackResponses = 8 // a first request includes a handshake
	maxResponse    = 2 * time.Second
)

// observeLatency records the time to the first byte of a chunk from s; 0: unknown.
func (s *source) observeLatency(d time.Duration) {
	if d > 0 && d <= maxLatency && (s.latency == 0 || d < s.latency) {
		s.latency = d
	}
}

// extraChunks returns how many more chunks of d to request from s because of its distance.
func (s *source) extraChunks(d *download) int {
	if s.pace <= 0 {
		return 0
	}
	return int(latencyGain * s.latency.Seconds() / s.pace / float64(max(d.mean, 1)))
}

// nearestPeer returns the lowest latency of a linked peer; 0: unknown. The latency of others may include their queues.
func (p *Peer) nearestPeer() (latency time.Duration) {
	for _, s := range p.sources {
		if s.up && s.latency > 0 && (latency == 0 || s.latency < latency) {
			latency = s.latency
		}
	}
	return latency
}

// responded records the time that a peer took to answer something that needs no work.
// It is long when either host is short of CPU.
func (p *Peer) responded(after time.Duration) {
	after = min(after, maxResponse)
	if p.response == 0 {
		p.response = after
	}
	p.response += (after - p.response) / 8
}

// slack returns the minimum time to wait for a silent source. Asking a second source sooner would add load to hosts
// that are already overloaded.
func (p *Peer) slack() time.Duration { return slackResponses * p.response }

// busySlack is slack while CPU is the limit. Announcements are then late, and the caches would not be faster.
func (p *Peer) busySlack() time.Duration {
	if p.saturated {
		return p.slack()
	}
	return 0
}
