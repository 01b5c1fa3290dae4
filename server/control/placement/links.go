package placement

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// linkActiveFor is how long a transfer counts as active without a report. Caches report every 5 s at least.
const linkActiveFor = 15 * time.Second

// cacheLinks converts and bounds the links in one cache's report. It leaves To empty.
func cacheLinks(reported []rpc.CacheLink) []starling.RegionLink {
	var out []starling.RegionLink
	for _, l := range reported[:min(len(reported), bounds.MaxLinksPerRegion)] {
		out = append(out, starling.RegionLink{
			From: l.From, RTTMS: float64(l.RTT) / float64(time.Millisecond), Loss: l.Loss,
			BytesPerSecond: l.BytesPerSecond, Bytes: l.Bytes, Connections: l.Connections, Active: l.Active,
		})
	}
	return bounds.Links(out, "")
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
	for _, from := range slices.Sorted(maps.Keys(bySource)) {
		out = append(out, mergeLinks(bySource[from]))
	}
	return bounds.Links(out, region)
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
