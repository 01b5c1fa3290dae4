package swarm

import "time"

const (
	// queuedAfter is how long a request waits at a cache before a peer may take it over.
	queuedAfter = 2 * ProgressEvery
	// maxQueued leaves time for the first bytes of a request that a cache admits at the last moment.
	maxQueued = QueuePatience + 5*time.Second
	// minSilence is the shortest pause in a transfer after which its source is no longer counted on.
	minSilence = 500 * time.Millisecond
	// slowChunkTimes is how many usual chunk times a transfer may need before its source is no longer counted on.
	slowChunkTimes = 8
	// maxBlocked bounds the lag that a download's stripes are excused because this machine does not read.
	maxBlocked = 10 * time.Second
)

// flow is what FetchProgress events have shown of one fetch.
type flow struct {
	bytes     int64         // 0: nothing has arrived, or the runner does not report it
	startedAt time.Duration // of the first bytes, to within ProgressEvery
	latestAt  time.Duration // of the latest bytes
	remaining time.Duration // estimated at latestAt
}

// fetchProgress extends the timeouts of a fetch that is receiving bytes or waiting in a cache's queue.
func (p *Peer) fetchProgress(ev FetchProgress) {
	p.refill = false
	s, d := p.find(ev.Request), p.download(ev.Artifact)
	if st := p.stripeOf(ev.Request); st != nil && ev.Bytes > 0 {
		st.heard(p.now, d.size(ev.Chunk)*ev.Bytes/max(ev.Total, ev.Bytes))
	}
	if s == nil || d == nil {
		return
	}
	switch f := s.find(d, ev.Chunk); {
	case f == nil:
	case ev.Bytes > f.flow.bytes:
		if f.flow.bytes == 0 {
			f.flow.startedAt = max(f.at, p.now-ProgressEvery)
		}
		remaining := float64(p.now-f.flow.startedAt) * float64(max(ev.Total-ev.Bytes, 0)) / float64(ev.Bytes)
		f.flow.bytes, f.flow.latestAt, f.flow.remaining = ev.Bytes, p.now, time.Duration(min(remaining, float64(maxPatience)))
		f.deadline = min(max(f.deadline, p.now+max(firstGuess, 2*p.slack())), f.at+f.wait+maxPatience)
		s.responsive = true
		p.count(s)
	case ev.Bytes == 0 && s.origin && f.wait == 0:
		p.queued(s, f)
	}
}

// blocked extends a request's deadline, because this machine has not been reading its answer. The source is not to blame for that time.
func (p *Peer) blocked(q Request) {
	s, d := p.find(q), p.download(q.Artifact)
	if p.stripeOf(q) != nil { // time in which both stripes are blocked counts once
		d.blocked, d.blockedAt = min(d.blocked+min(p.now-d.blockedAt, ProgressEvery), maxBlocked), p.now
	}
	if s == nil {
		return
	}
	if f := s.find(d, q.Chunk); f != nil {
		f.deadline = max(f.deadline, min(p.now+minPatience, f.at+f.wait+maxPatience))
	}
}

// queued handles a request that waits in a cache's queue. It moves to a peer as soon as one has the chunk.
// Otherwise it keeps its place, unless the swarm has stalled and another cache could be asked.
func (p *Peer) queued(s *source, f *fetch) {
	switch d := f.d; {
	case p.now-f.at >= max(queuedAfter, p.slack()) && d.avail[f.chunk] > 0:
		p.giveUp(s, f)
		p.refill = true
	case len(p.origins) == 1:
		f.deadline = max(f.deadline, f.at+maxQueued)
	default:
		f.deadline = max(f.deadline, min(d.noveltyAt+p.quiet(d), f.at+maxQueued))
	}
}

// flowsUntil returns until when the bytes that have arrived justify counting on a fetch.
// It is 0 if there are none, or if the fetch is much slower than others.
func (p *Peer) flowsUntil(f *fetch) time.Duration {
	usual := float64(p.took) * max(1, float64(f.size)/float64(max(f.d.mean, 1)))
	if f.flow.bytes == 0 || p.took > 0 && float64(f.flow.latestAt+f.flow.remaining-f.at) > slowChunkTimes*usual {
		return 0
	}
	return f.flow.latestAt + max(minSilence, p.slack(), (f.flow.latestAt-f.flow.startedAt)/2)
}
