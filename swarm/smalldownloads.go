package swarm

import "time"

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
