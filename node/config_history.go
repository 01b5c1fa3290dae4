package node

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// HistoryBlock says how much of the past a region keeps.
type HistoryBlock struct {
	Keep   int    `hcl:"keep,optional"`    // ended deployments of this region's apps; default 100000
	MaxAge string `hcl:"max_age,optional"` // of those in the archive, e.g. 8760h; default: no bound
}

// read returns the settings for server, which has the defaults and the bounds.
func (b *HistoryBlock) read() (archive.History, error) {
	if b == nil {
		return archive.History{}, nil
	}
	h := archive.History{Keep: b.Keep}
	if b.MaxAge != "" {
		d, err := time.ParseDuration(b.MaxAge)
		if err != nil || d <= 0 {
			return h, starling.Invalidf("server.history.max_age", "%q: want a duration such as 2160h", b.MaxAge)
		}
		h.MaxAge = d
	}
	return h, h.Check()
}
