package swarm

import "time"

// A request and its announcements cost as much CPU time for a small chunk as for a large one. Unless the link is the
// limit, small chunks are therefore requested in runs, which one source sends back to back.
const (
	// runTime is how long a run may occupy the link. It adds to every hop through the swarm.
	runTime = 50 * time.Millisecond
	// peerRunTime bounds a peer's runs at its own pace, also while CPU is the limit. With longer runs, a slow peer
	// holds chunks that a cache could send sooner.
	peerRunTime = 4 * runTime
	// runsInFlight keeps one run arriving while the next is requested.
	runsInFlight = 2
	// maxAnnounceDelay bounds the wait for a run's worth of chunks to announce.
	maxAnnounceDelay = 500 * time.Millisecond
)

// runChunks returns how many chunks of d to request together from peers.
func (p *Peer) runChunks(d *download) int {
	backlog := 0
	if p.saturated { // the rate then says nothing about the link; a machine that keeps up with its neighbours has no backlog
		backlog = (d.wants - d.counts[0]) / runsInFlight
	}
	return p.runAt(d, p.rate, backlog)
}

// peerRunChunks is runChunks for the peer s.
func (p *Peer) peerRunChunks(s *source, d *download) int {
	n := 1
	for most := p.runChunks(d); n < most && s.samples > 0 && s.finish(int64(n+1)*d.mean, 0) <= peerRunTime; {
		n++
	}
	return n
}

// cacheRunChunks is runChunks for the cache s. A crowd takes single chunks, so that all members soon have one to pass on.
func (p *Peer) cacheRunChunks(s *source, d *download) int {
	if s.samples == 0 || p.crowded(d) {
		return 1
	}
	return p.runAt(d, 1/s.pace, 0)
}

// runAt returns the length of a run at a rate in bytes a second.
func (p *Peer) runAt(d *download, rate float64, least int) int {
	if !p.cfg.Runs || !d.hasSmallChunks() {
		return 1
	}
	return min(max(int(rate*runTime.Seconds()/float64(max(d.mean, 1))), least, 1), MaxRunChunks)
}

// askRun requests the chunk first of s, and with it those that next returns, until that is -1 or the run has its length.
func (p *Peer) askRun(s *source, d *download, first, length int, next func() int) {
	if length == 1 || s.doubted {
		p.ask(s, d, first)
		return
	}
	var run FetchRun
	for c := first; c >= 0; c = next() {
		f := p.book(s, d, c, 0)
		f.follows = c != first
		run.Requests = append(run.Requests, request(s, f))
		if len(run.Requests) == length || p.inFlightBytes >= p.cfg.MaxInFlightBytes {
			break
		}
	}
	p.emit(run)
}

// announceDelay returns how long chunks of d may gather before they are announced: about the time of a run.
func (p *Peer) announceDelay(d *download) time.Duration {
	if p.rate == 0 || d.left == 0 {
		return 0
	}
	seconds := float64(p.runChunks(d)-1) * float64(d.mean) / p.rate
	return time.Duration(min(seconds, maxAnnounceDelay.Seconds()) * float64(time.Second))
}
