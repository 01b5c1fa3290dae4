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
