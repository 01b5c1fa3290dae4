package blobcache

import (
	"math"
	"sync"
)

// unknownCaches is among how many a cache divides the egress before the region's servers have
// told it anything: it may see nobody yet, and hold what the whole region asks for.
const unknownCaches = 16

// Egress is one cache's part of what the caches of a region may send together: the total
// over the live caches, so that they keep to it without a word among them. It follows them
// as they come and go; until gossip has told all of a change, the sum may be off by one
// cache's part.
type Egress struct {
	limit *Limit

	mu         sync.Mutex
	caches     int   // that share the total
	total, own int64 // bytes a second on the wire; 0: no cap

	regionCaps   map[string]int64 // like total, by destination region
	regionLimits map[string]*Limit
}

// NewEgress returns a cache's part of total, and of own, its cap whatever the others do;
// 0: none.
func NewEgress(total, own int64) *Egress {
	e := &Egress{total: total, own: own, caches: unknownCaches, regionLimits: map[string]*Limit{}}
	e.limit = NewAdjustableLimit(e.part(unknownCaches))
	return e
}

// Limit is what the cache may send.
func (e *Egress) Limit() *Limit { return e.limit }

// SetCaches notes how many live caches the region has, this one included.
func (e *Egress) SetCaches(caches int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.caches = max(caches, 1)
	e.limit.Adjust(e.part(e.caches))
	e.adjustRegions()
}

// SetRegions sets what all caches of the region may send to each other region, in bytes per second on the wire.
func (e *Egress) SetRegions(caps map[string]int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.regionCaps = caps
	for region := range caps {
		if e.regionLimits[region] == nil {
			e.regionLimits[region] = NewAdjustableLimit(0)
		}
	}
	e.adjustRegions()
}

// LimitTo returns this cache's part of the cap for a region, or nil. It fits ServerConfig.UploadTo.
func (e *Egress) LimitTo(region string) *Limit {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.regionLimits[region]
}

func (e *Egress) adjustRegions() {
	caches := int64(e.caches)
	for region, limit := range e.regionLimits {
		limit.Adjust((e.regionCaps[region] + caches - 1) / caches)
	}
}

// Set changes what NewEgress was given.
func (e *Egress) Set(total, own int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.total, e.own = total, own
	e.limit.Adjust(e.part(e.caches))
}

// part is one cache's part; 0: no cap.
func (e *Egress) part(caches int) int64 {
	part := int64(math.MaxInt64)
	if e.total > 0 {
		part = max(e.total/int64(caches), 1)
	}
	if e.own > 0 {
		part = min(part, e.own)
	}
	if part == math.MaxInt64 {
		return 0
	}
	return part
}
