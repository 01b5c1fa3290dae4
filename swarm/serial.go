package swarm

import "time"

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

// jitterParts returns n such that the wait after a busy answer has a jitter of up to 1/n of its length. A serial download gets less
// jitter, because its source has no queue and idles for that time.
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
