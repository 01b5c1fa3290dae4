package control

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds on link measurements. They limit metric labels and keep sums from overflowing.
const (
	maxLinksPerRegion     = 64
	maxLinkRTTMS          = 60_000
	maxLinkBytesPerSecond = 1 << 40
	maxLinkBytes          = 1 << 53
	maxLinkConnections    = 1 << 20

	// linkActiveFor is how long a transfer counts as active without a report. Caches report every 5 s at least.
	linkActiveFor = 15 * time.Second
)

// boundLinks validates the reported links into region to. It clamps values and drops links with a
// bad or repeated source. Rejecting the message instead would let a measurement block deployments.
func boundLinks(links []starling.RegionLink, to string) []starling.RegionLink {
	var out []starling.RegionLink
	for _, l := range links[:min(len(links), maxLinksPerRegion)] {
		repeated := slices.ContainsFunc(out, func(o starling.RegionLink) bool { return o.From == l.From })
		if repeated || l.From == to || starling.CheckName("from", l.From) != nil {
			continue
		}
		l.To = to
		l.RTTMS = min(max(l.RTTMS, 0), maxLinkRTTMS)
		l.Loss = min(max(l.Loss, 0), 1)
		l.BytesPerSecond = min(max(l.BytesPerSecond, 0), maxLinkBytesPerSecond)
		l.Bytes = min(max(l.Bytes, 0), maxLinkBytes)
		l.Connections = min(max(l.Connections, 0), maxLinkConnections)
		out = append(out, l)
	}
	return out
}

// cacheLinks converts and bounds the links in one cache's report. It leaves To empty.
func cacheLinks(reported []rpc.CacheLink) []starling.RegionLink {
	var out []starling.RegionLink
	for _, l := range reported[:min(len(reported), maxLinksPerRegion)] {
		out = append(out, starling.RegionLink{
			From: l.From, RTTMS: float64(l.RTT) / float64(time.Millisecond), Loss: l.Loss,
			BytesPerSecond: l.BytesPerSecond, Bytes: l.Bytes, Connections: l.Connections, Active: l.Active,
		})
	}
	return boundLinks(out, "")
}

// Links returns the inbound links of the live caches, sorted by source region. region is the local region.
func (b *CacheBoard) Links(region string, now time.Time) []starling.RegionLink {
	b.mu.Lock()
	defer b.mu.Unlock()
	bySource := map[string][]starling.RegionLink{}
	for _, name := range b.live {
		report := b.words[name]
		for _, l := range report.links {
			l.Active = l.Active && now.Sub(report.at) < linkActiveFor
			bySource[l.From] = append(bySource[l.From], l)
		}
	}
	var out []starling.RegionLink
	for _, from := range SortedKeys(bySource) {
		out = append(out, mergeLinks(bySource[from]))
	}
	return boundLinks(out, region)
}

// mergeLinks combines the measurements that one or more caches have of the same source.
func mergeLinks(links []starling.RegionLink) starling.RegionLink {
	sum := starling.RegionLink{From: links[0].From, BytesPerSecond: throughput(links)}
	measured := 0.0
	for _, l := range links {
		sum.Bytes += l.Bytes
		sum.Connections += l.Connections
		sum.Active = sum.Active || l.Active
		if l.RTTMS > 0 {
			sum.RTTMS += l.RTTMS
			sum.Loss += l.Loss
			measured++
		}
	}
	sum.RTTMS /= max(measured, 1)
	sum.Loss /= max(measured, 1)
	return sum
}

// throughput adds up the rates of parallel links. During a transfer only active
// links count, because they may be using the bandwidth that the idle ones had.
func throughput(links []starling.RegionLink) int64 {
	var all, active int64
	for _, l := range links {
		all += l.BytesPerSecond
		if l.Active {
			active += l.BytesPerSecond
		}
	}
	if active > 0 {
		return active
	}
	return all
}

// LinksInto returns the links into the given regions, except into those that do not answer.
func (r *LeaderState) LinksInto(regions []starling.Placing, now time.Time) []starling.RegionLink {
	var out []starling.RegionLink
	for _, p := range regions {
		if p.Name == r.Conf.Region {
			out = append(out, r.Caches.Links(p.Name, now)...)
		} else if st, ok := r.Dirs.Status(p.Name, now); ok {
			out = append(out, st.Links...)
		}
	}
	return out
}

const maxBatchDelay = 25 * time.Millisecond

// BatchDelay is how long a change waits for further ones before it is sent to a region. Commits come
// in bursts (placed, staging, rolling out), and one that misses a batch waits a whole round trip.
func (d *Directories) BatchDelay(region string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.regions[region]; n != nil {
		return min(n.rtt/8, maxBatchDelay)
	}
	return 0
}
