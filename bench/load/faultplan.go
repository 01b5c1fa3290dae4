package load

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type node struct {
	name, region string
	role         starling.Role
}

type faultKind string

const (
	fullDisk     faultKind = "full_disk"
	readOnlyDisk faultKind = "read_only_disk"
	frozen       faultKind = "frozen"
	noRoute      faultKind = "no_route"
	slow         faultKind = "slow"
	absentRegion faultKind = "absent_region" // its node has the region's name, and no role
)

// fault is a period in which a node is broken. Planned times count from the first fault, recorded ones from the start of the run.
type fault struct {
	node
	kind     faultKind
	from, to time.Duration
}

const unrepaired = time.Duration(math.MaxInt64)

func (f fault) overlaps(from, to time.Duration) bool { return f.from <= to && from < f.to }

func (f fault) affects(n node) bool {
	return f.node == n || f.kind == absentRegion && f.region == n.region
}

// relativeTo describes the fault with times that count from start.
func (f fault) relativeTo(start time.Duration) string {
	return fmt.Sprintf("%s %s from %+.1fs to %+.1fs", f.name, f.kind, (f.from - start).Seconds(), (f.to - start).Seconds())
}

// planFaults keeps a share of the nodes broken on average, until the horizon. Kinds take turns, and the first faults
// cover every role, so that a short run has them all. A region has at most one broken worker and one broken cache.
func planFaults(random *rand.Rand, nodes []node, kinds []faultKind, share float64, mean, horizon time.Duration) []fault {
	broken := share * float64(len(nodes))
	next := make([]time.Duration, int(math.Ceil(broken))) // start times of concurrent sequences of faults
	roles := []starling.Role{starling.RoleMachine, starling.RoleWorker, starling.RoleCache}
	var all, active []fault
	for len(next) > 0 && slices.Min(next) < horizon {
		from, length := slices.Min(next), mean/2+time.Duration(random.Int64N(int64(mean)))
		next[slices.Index(next, from)] += time.Duration(min(float64(horizon), float64(length)*float64(len(next))/broken))
		active = slices.DeleteFunc(active, func(f fault) bool { return f.to < from })
		candidates := slices.DeleteFunc(slices.Clone(nodes), func(n node) bool {
			return len(all) < len(roles) && n.role != roles[len(all)] || slices.ContainsFunc(active, n.conflictsWith)
		})
		if len(candidates) > 0 {
			f := fault{candidates[random.IntN(len(candidates))], kinds[len(all)%len(kinds)], from, from + length}
			all, active = append(all, f), append(active, f)
		}
	}
	return all
}

func (n node) conflictsWith(f fault) bool {
	return f.node == n || n.role != starling.RoleMachine && f.role == n.role && f.region == n.region
}
