package swarm

import "time"

// On a saturated link, a request takes as long as the transfer of a small chunk. Such chunks (see
// artifact.Packing.SmallChunks) are therefore pipelined from the start, and their senders accept a short queue.
const (
	maxSmallChunkBytes = 256 << 10
	smallBacklogBytes  = 200 << 10
)

// hasSmallChunks is false for standard chunks, of which only the last can be small.
func (d *download) hasSmallChunks() bool { return d.n > 2 && d.mean < maxSmallChunkBytes*2/3 }

// transferTime returns the part of a fetch's time that predicts fetches from peers. A small chunk spends nearly all
// of its time from a cache in the queue.
func (p *Peer) transferTime(s *source, f *fetch, took time.Duration) time.Duration {
	switch {
	case !s.origin || !f.d.hasSmallChunks():
		return took
	case f.flow.bytes == 0:
		return min(took, ProgressEvery)
	}
	return max(p.now-f.flow.startedAt, time.Millisecond)
}

// An artifact of few chunks spends most of its time on hops between machines. Two transfers that share a
// downlink both take twice as long, and occupy two uplinks for that time. Such an artifact is therefore fetched one
// chunk at a time, as in the optimal schedule of Mundinger, Weber and Weiss (2008).
const (
	maxSerialChunks     = 32
	minSerialChunkBytes = 256 << 10 // for smaller chunks, round trips matter more
	serialChunkTimes    = 2         // a transfer that takes longer no longer delays the next
	// maxOfferedChunks detects a slow source before any rate is known: neighbours got so many more chunks in the meantime.
	maxOfferedChunks = 4
)

func (d *download) serial() bool {
	return d.n <= maxSerialChunks && d.mean >= minSerialChunkBytes && d.hops() > 0
}

// jitterParts divides the wait after a busy answer to give its jitter. Without a queue, the source idles for that time.
func (d *download) jitterParts() uint64 {
	if d.serial() {
		return 16
	}
	return 4
}

// awaitsTransfer reports whether the next request to a peer must wait for a transfer that probably fills the downlink.
// It does not wait beside downloads of another priority, whose transfers share the links.
func (p *Peer) awaitsTransfer(d *download) bool {
	if !d.serial() || p.mixed || p.extraBytes >= d.mean || d.bestPace == 0 && d.wants-d.counts[0] > maxOfferedChunks {
		return false
	}
	for _, s := range p.sources {
		for _, f := range s.fetches {
			if f.d != d || s.doubted || s.origin && f.flow.bytes == 0 { // a cache may have queued the request
				continue
			}
			if until := p.exclusiveUntil(s, f); p.now < until {
				p.reviewAt(until)
				return true
			}
		}
	}
	return false
}

// exclusiveUntil returns when a transfer counts as slow, unless more of it arrives.
func (p *Peer) exclusiveUntil(s *source, f *fetch) time.Duration {
	began := f.at
	if s.origin {
		began = f.flow.startedAt
	}
	seconds := AdmissionEvery.Seconds() + serialChunkTimes*float64(f.flow.bytes)/minSoloRate
	if f.d.bestPace > 0 {
		seconds = min(seconds, serialChunkTimes*f.d.bestPace*float64(f.size))
	}
	return began + time.Duration(seconds*float64(time.Second))
}

const (
	// lapseFor is how long other caches are preferred to one that let a request time out, or wait in vain.
	lapseFor = 30 * time.Second
	// A download is small if a copy for every member is at most smallSwarmBytes. After smallPatience its machines stop
	// waiting for the member that should bring a chunk, which may be frozen or unable to write.
	smallSwarmBytes = 16 << 20
	smallChunks     = 16
	smallMembers    = 100 // each may open a connection to a cache
	smallPatience   = time.Second
)

func (d *download) small() bool {
	few := d.n <= smallChunks || d.hasSmallChunks()
	return few && len(d.members) <= smallMembers && int64(d.n)*d.mean*int64(len(d.members)) <= smallSwarmBytes
}

// impatient reports whether a download soon prefers another cache to a silent one. A whole tree waits for its root.
func (d *download) impatient() bool { return d.small() || d.onTrees }

// lapsed reports whether a cache has failed recently, and later than the other one.
func (p *Peer) lapsed(cache, other string) bool {
	return p.caches[cache].lapsedTo > max(p.now, p.caches[other].lapsedTo)
}
