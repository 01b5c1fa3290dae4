package swarm

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A child requests its whole stripe at once, and the parent answers each request when it has verified that chunk. This
// needs no links, announcements or busy answers.
//
// The trees use every uplink fully, so they have no capacity for repairs. If a stripe fails, is silent or lags, the
// machine joins the swarm, and so does every unfinished machine that hears from it.

// Bounds for runners that use trees.
const (
	MaxTreeBytes = 1 << 30                // missing bytes up to which a download may use the trees
	PendingEvery = 300 * time.Millisecond // between two heartbeats of a parent that keeps a request waiting
	// A parent keeps a child's request for so long before it answers that the chunk is missing.
	WaitForGoal     = time.Second     // while it does not know the artifact
	WaitForPrepared = 4 * time.Second // while it fetches the manifest and prepares the directory
	WaitForStripe   = time.Minute     // after a Relay that is On
	// ContendedGain multiplies these waits and a stripe's permitted lag while CPU is the limit: the swarm would need more CPU.
	ContendedGain = 4
)

const (
	maxTreeDownloads = 4 // at once; each holds up to two chunks in memory
	// maxStripedBytes applies with several caches. The swarm reads from all of them at once, and avoids a dead one sooner.
	maxStripedBytes = 64 << 20
	chunksPerHop    = 8 // large chunks that a first release needs for each level of the trees
	// Silence is counted in checks, so that a pause of this process is not attributed to the parent.
	checkEvery   = 200 * time.Millisecond
	silentChecks = 5
	// A stripe lags if, since its first byte, it has needed lagGain times as long as the other would, plus lagPatience.
	lagGain     = 1.1
	lagPatience = 500 * time.Millisecond
	// minStripeRate, in bytes a second, replaces the other stripe's if that is less. It bounds the time if both lag.
	minStripeRate = 300_000
)

// stripe is the half of a download that one tree brings: a subset of its chunks, not a connection as in package transport/stripe.
type stripe struct {
	Branch
	chunks  []int // not received yet, in order
	largest int64
	bytes   int64         // of the chunks that were received
	arrived int64         // of the chunk that is arriving
	from    time.Duration // when its first byte arrived, or is overdue
	until   time.Duration // when it was complete; before that, the latest look at it
	silent  int           // checks since the last sign of life
}

// plant starts the stripes of a download, if it suits the trees.
func (p *Peer) plant(d *download, ev Begin) {
	if d.stripes != nil || ev.Place.Order == 0 {
		return
	}
	if !p.suitsTrees(d, ev.Place.Branches) {
		p.emit(Relay{Artifact: d.artifact})
		return
	}
	p.emit(Relay{Artifact: d.artifact, On: true, Order: ev.Place.Order})
	d.onTrees, d.stripes = true, make([]stripe, len(ev.Place.Branches))
	d.checkAt, d.patience = p.now+checkEvery, 2*min(ev.Prepared, WaitForPrepared)
	// All machines must split alike, whatever they hold. Equal chunks are requested once.
	var bytes [len(ev.Place.Branches)]int64
	dealt, asked := map[starling.Digest]*stripe{}, map[starling.Digest]bool{}
	for c, chunk := range d.chunks {
		d.unwant(c)
		if dealt[chunk.Digest] == nil {
			i := slices.Index(bytes[:], min(bytes[0], bytes[1]))
			dealt[chunk.Digest], bytes[i] = &d.stripes[i], bytes[i]+d.size(c)
		}
		if s := dealt[chunk.Digest]; !d.held.has(c) && !asked[chunk.Digest] {
			s.chunks, s.largest, asked[chunk.Digest] = append(s.chunks, c), max(s.largest, d.size(c)), true
		}
	}
	for i := range d.stripes {
		s := &d.stripes[i]
		s.Branch, s.from = ev.Place.Branches[i], p.now+WaitForGoal
		if requests := s.requests(d); len(requests) > 0 {
			p.emit(FetchRun{Requests: requests, Order: ev.Place.Order})
		}
	}
	d.redeal(p.cfg.Self)
	for _, c := range d.share {
		d.want(int(c))
	}
}

// suitsTrees reports whether a download may use the trees. They cannot yield to a more urgent download.
func (p *Peer) suitsTrees(d *download, place [2]Branch) bool {
	missing, others := int64(0), 0
	for c := range d.n {
		if !d.held.has(c) {
			missing += d.size(c)
		}
	}
	for _, o := range p.order() {
		if o.priority > d.priority {
			return false
		}
		others += min(len(o.stripes), 1)
	}
	distrusted := slices.ContainsFunc(place[:], func(b Branch) bool { return p.peers[b.Parent] != nil && p.peers[b.Parent].distrusted })
	untouched := !d.seed && d.left > 0 && d.wants == d.left
	// A few large chunks spend most of their time on hops, which the swarm makes faster. In an update they are patches.
	pipelined := d.mean <= maxSmallChunkBytes || d.left < d.n || d.n >= chunksPerHop*max(place[0].Depth, place[1].Depth)
	small := missing <= maxStripedBytes || missing <= MaxTreeBytes && len(p.origins) == 1
	return untouched && pipelined && !distrusted && small && others < maxTreeDownloads
}

// requests returns what the parent has not answered yet.
func (s *stripe) requests(d *download) (out []Request) {
	for _, c := range s.chunks {
		if s.Parent != "" {
			out = append(out, Request{Artifact: d.artifact, Chunk: c, From: s.Parent})
		}
	}
	return out
}

// rootChunks returns the chunks that this machine brings from the caches as the root of a tree.
func (d *download) rootChunks() (out []uint32) {
	for _, s := range d.stripes {
		for _, c := range s.chunks {
			if s.Parent == "" {
				out = append(out, uint32(c))
			}
		}
	}
	return out
}

// stripeOf returns the stripe that a request belongs to, or nil.
func (p *Peer) stripeOf(q Request) *stripe {
	if d := p.download(q.Artifact); d != nil {
		for i, s := range d.stripes {
			if (s.Parent == "" || s.Parent == q.From && !q.Origin) && slices.Contains(s.chunks, q.Chunk) {
				return &d.stripes[i]
			}
		}
	}
	return nil
}

// delay returns by how many bytes a stripe may lag: one chunk for each machine above this one, and three for the cache.
func (s *stripe) delay() int64 { return int64(s.Depth+3) * s.largest }

// rootRoom reports whether a root may ask the caches for another chunk. Fast caches could otherwise take the part of
// its link that the other stripe needs.
func (p *Peer) rootRoom(d *download) bool {
	own, other := &d.stripes[0], &d.stripes[1]
	if own.Parent != "" {
		own, other = other, own
	}
	most := maxCacheChunks
	if own.bytes > other.bytes+other.delay()/2 && len(other.chunks) > 0 {
		most = 1
	}
	for _, s := range p.origins {
		most += s.extraChunks(d) / len(p.origins)
	}
	return p.atCaches(d) < most
}

// atCaches counts the requests of d for chunks that caches are expected to hold.
func (p *Peer) atCaches(d *download) (n int) {
	for _, s := range p.origins {
		for _, f := range s.fetches {
			if f.d == d && f.wait == 0 {
				n++
			}
		}
	}
	return n
}

// heard records how many bytes of the next chunk have arrived.
func (s *stripe) heard(now time.Duration, arrived int64) {
	if arrived != s.arrived {
		s.arrived, s.silent, s.from = arrived, 0, min(s.from, now-ProgressEvery)
	}
}

// answered notes the end of a request.
func (s *stripe) answered(now time.Duration, chunk int, bytes int64) {
	s.heard(now, bytes)
	s.chunks = slices.DeleteFunc(s.chunks, func(c int) bool { return c == chunk })
	s.bytes, s.arrived, s.until = s.bytes+bytes, 0, now
}

// leaveTrees cancels a download's stripes. The swarm brings what is left.
func (p *Peer) leaveTrees(d *download, reason string) {
	for _, s := range d.stripes {
		for _, q := range s.requests(d) {
			p.emit(CancelFetch{q})
		}
	}
	if d.stripes = nil; !d.onTrees || d.left == 0 {
		return
	}
	d.onTrees = false
	p.emit(Relay{Artifact: d.artifact, Reason: reason})
	for c := range d.n {
		p.rewant(d, c)
	}
	d.begunAt, d.newsAt, d.readyAt = p.now, p.now, p.now+greetingWait
	d.redeal(p.cfg.Self)
	p.greetAll(d)
	p.rewire = true
	p.reviewSoon()
}

// checkStripes leaves the trees if a stripe is silent or lags.
func (p *Peer) checkStripes(d *download) {
	if d.stripes == nil || p.now < d.checkAt {
		return
	}
	d.checkAt = p.now + checkEvery
	if len(d.stripes[0].chunks)+len(d.stripes[1].chunks) == 0 {
		p.leaveTrees(d, "the stripes have ended")
		return
	}
	fastest, gain, silence := float64(minStripeRate), 1.0, silentChecks
	if p.saturated {
		gain, silence = ContendedGain, 2*silentChecks
	}
	for i := range d.stripes {
		s := &d.stripes[i]
		if len(s.chunks) > 0 {
			s.until = p.now
		}
		if s.until > s.from {
			fastest = max(fastest, float64(s.bytes+s.arrived)/(s.until-s.from).Seconds())
		}
	}
	for i := range d.stripes {
		s := &d.stripes[i]
		if s.silent++; len(s.chunks) == 0 || s.Parent == "" && p.atCaches(d) > 0 { // a cache may queue requests
			s.silent = 0
		}
		due := lagPatience.Seconds() + lagGain*float64(s.bytes+s.arrived+s.delay())/fastest
		if s.silent >= silence || len(s.chunks) > 0 && (p.now-s.from-d.patience-d.blocked).Seconds() > gain*due {
			p.leaveTrees(d, "too little arrives from "+cmp.Or(s.Parent, "the caches"))
			return
		}
	}
}
