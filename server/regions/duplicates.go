package regions

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// duplicateAfter is how long unknown servers must have introduced themselves as a region that keeps responding. A
// region that has moved counts as responding for half of that.
const duplicateAfter = 2 * bounds.RegionSeenWithin

// duplicates detects a second set of servers for a live region, as after a restore that was run twice. This region
// would otherwise follow them during the first short outage of the real ones.
type duplicates struct {
	mu   sync.Mutex
	seen map[string]struct{ first, last time.Time } // by region
}

// confirmed records an introduction by unknown servers, and reports whether they have continued for duplicateAfter.
func (d *duplicates) confirmed(region string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := d.seen[region]
	if now.Sub(at.last).Abs() > bounds.RegionSeenWithin {
		at.first = now
	}
	at.last = now
	d.seen[region] = at
	return now.Sub(at.first) >= duplicateAfter
}

// checkDuplicate returns ErrConflict if a region responds at known, and the caller's servers are a second set.
func checkDuplicate(c *rpcapi.Caller, servers, known []string) error {
	if len(servers) == 0 || slices.ContainsFunc(servers, func(addr string) bool { return slices.Contains(known, addr) }) {
		return nil
	}
	d := replica.Local(c.Term, func() *duplicates { return &duplicates{seen: map[string]struct{ first, last time.Time }{}} })
	if !d.confirmed(c.Region, c.Term.Now()) {
		return nil
	}
	return fmt.Errorf("%w: region %s runs on other servers, at %s", starling.ErrConflict, c.Region, strings.Join(known, ", "))
}
