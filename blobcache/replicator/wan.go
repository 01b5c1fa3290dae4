package replicator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of requests to other regions.
const (
	wanInFlight      = 192
	wanInFlightBytes = 80 << 20
	regionInFlight   = 72
	dryInFlight      = 4 // for an artifact whose sources lack chunks
	// An artifact may have this many beyond a region's window, so that a small one does not wait behind a large one.
	reservedInFlight = 2

	// Before a path is measured, an artifact's sources divide initialRequestBytes.
	initialRequestBytes = 10 << 20
	minRequestBytes     = 2 << 20

	avoidSourceFor = 5 * time.Second // after it failed to deliver
)

// wanRequest is one chunk requested from one other region.
type wanRequest struct {
	pull   pull
	from   *remote
	began  time.Time
	cancel context.CancelFunc
	twin   *wanRequest // the request for the same chunk to another region, while both run
	hedged bool
}

func (r *Replicator) remote(region string) *remote {
	if r.remotes[region] == nil {
		r.remotes[region] = &remote{link: rpc.CacheLink{From: region}}
	}
	return r.remotes[region]
}

// startWAN requests one more chunk of a job from another region, and reports whether it did. Every
// source with room in its window is used, so each delivers in proportion to its speed.
func (r *Replicator) startWAN(ctx context.Context, g *errgroup.Group, j *job) bool {
	if len(j.missing)+len(j.requests) == 0 { // most jobs only pin a complete artifact
		return false
	}
	reserved := len(j.requests) < reservedInFlight
	limit := int64(wanInFlightBytes)
	if reserved {
		limit += reservedInFlight * starling.MaxChunkBytes
	}
	if r.wan >= wanInFlight || r.wanBytes >= limit {
		return false
	}
	now := time.Now()
	floor := max(initialRequestBytes/int64(max(len(j.sources), 1)), minRequestBytes)
	for _, source := range j.usableSources(now) {
		from := r.remote(source.Region)
		dry := j.dry && !source.Fetching && len(j.requests) >= dryInFlight
		if dry || now.Before(j.offer(source.Region).busyUntil) || !reserved && !from.hasRoom(now, floor) {
			continue
		}
		queue := &j.wanQueue
		if source.Fetching {
			queue = &j.offer(source.Region).queue
		}
		q := &wanRequest{from: from, began: now}
		if p, ok := j.next(queue, r.active); ok {
			q.pull = p
		} else if slow := j.overdue(source, from, now); slow != nil && !now.Before(j.offer(source.Region).avoidUntil) {
			q.pull, q.twin, q.hedged = slow.pull, slow, true
			slow.twin, slow.hedged = q, true
		} else {
			continue
		}
		if q.hedged || !r.alreadyHeld(q.pull) {
			r.request(ctx, g, j, source, q)
		}
		return true
	}
	return false
}

func (r *Replicator) request(ctx context.Context, g *errgroup.Group, j *job, source rpc.Source, q *wanRequest) {
	ctx, q.cancel = context.WithCancel(ctx)
	q.from.begin(q.began, q.pull.chunk.Size)
	r.wan++
	r.wanBytes += int64(q.pull.chunk.Size)
	r.active[q.pull.chunk.Digest] = true
	j.requests = append(j.requests, q)
	task := r.pullTask(j, q.pull)
	task.request, task.sources = q, []rpc.Source{source}
	for _, fallback := range j.sources {
		if fallback.Region != source.Region && !q.hedged {
			task.sources = append(task.sources, fallback)
		}
	}
	g.Go(func() error {
		r.pulled <- task.run(ctx)
		return nil
	})
}

// finishWAN records the result of a request.
func (r *Replicator) finishWAN(p pulled) {
	j, q, now := p.job, p.request, time.Now()
	size := q.pull.chunk.Size
	q.cancel()
	r.wan--
	r.wanBytes -= int64(size)
	j.requests = slices.DeleteFunc(j.requests, func(other *wanRequest) bool { return other == q })
	j.wanBytes += p.wanBytes
	j.dry = p.dry
	if q.twin != nil {
		q.twin.twin, q.twin.hedged = nil, p.err == nil
		r.active[p.digest] = true
		if p.err == nil {
			q.twin.cancel()
		}
	}
	delivered := p.err == nil && p.region == q.from.link.From
	switch {
	case delivered:
		q.from.received(now, size, p.wanBytes, now.Sub(q.began))
		r.measure(q.from, p.addr)
	case errors.Is(p.err, context.Canceled): // another region was faster
		q.from.latency = max(q.from.latency, now.Sub(q.began))
	case p.busy > 0:
		j.offer(q.from.link.From).busyUntil = now.Add(p.busy)
	case p.err == nil:
		r.remote(p.region).link.Bytes += p.wanBytes
		fallthrough
	default:
		j.offer(q.from.link.From).avoidUntil = now.Add(avoidSourceFor)
	}
	q.from.end(now, size, p.dry || !delivered && p.busy == 0)
}

func (r *Replicator) measure(m *remote, addr string) {
	if r.cfg.Path == nil {
		return
	}
	if rtt, loss, connections := r.cfg.Path(addr); connections > 0 {
		m.link.RTT, m.link.Loss, m.link.Connections = rtt, loss, connections
	}
}

// links returns the measurements of the regions that have delivered something.
func (r *Replicator) links() []rpc.CacheLink {
	var links []rpc.CacheLink
	for _, region := range slices.Sorted(maps.Keys(r.remotes)) {
		if m := r.remotes[region]; m.link.Bytes > 0 {
			m.link.Active = m.requests > 0
			links = append(links, m.link)
		}
	}
	return links
}

// usableSources returns the regions to ask, with the origin last, since every region depends on its uplink.
// At least one of them is not marked as fetching, so that each missing chunk is requested, or fails.
func (j *job) usableSources(now time.Time) []rpc.Source {
	var usable []rpc.Source
	var origin rpc.Source
	if len(j.sources) > 0 {
		origin = j.sources[max(slices.IndexFunc(j.sources, func(s rpc.Source) bool { return s.Origin }), 0)]
		origin.Fetching = false
		usable = slices.DeleteFunc(slices.Clone(j.sources), func(s rpc.Source) bool {
			return s.Region == origin.Region || now.Before(j.offer(s.Region).avoidUntil)
		})
	}
	if now.Before(j.offer(origin.Region).avoidUntil) && slices.ContainsFunc(usable, func(s rpc.Source) bool { return !s.Fetching }) {
		return usable
	}
	return append(usable, origin)
}

// overdue returns the oldest request to another region that source would probably answer sooner, or nil.
func (j *job) overdue(source rpc.Source, from *remote, now time.Time) *wanRequest {
	for _, q := range j.requests {
		holds := !source.Fetching || j.offer(source.Region).held[q.pull.chunk.Digest]
		if holds && q.from != from && !q.hedged && now.Sub(q.began) > from.hedgeAfter() {
			return q
		}
	}
	return nil
}
