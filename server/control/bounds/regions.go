package bounds

import "time"

// Limits on the size of a cluster.
const (
	MaxRegions          = 64
	MaxServersPerRegion = 32
	MaxCachesPerRegion  = 256
)

// RegionSeenWithin is how long after its last answer a region counts as reachable.
const RegionSeenWithin = 10 * time.Second
