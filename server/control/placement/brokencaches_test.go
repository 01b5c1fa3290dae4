package placement

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestPlacementWithBrokenCaches(t *testing.T) {
	const never = -1
	artifact, both := starling.Digest{1}, []string{"a", "b"}
	fetching := []rpc.CacheHold{{Artifact: artifact, Caches: both}}
	complete := rpc.CacheReport{Holds: []rpc.CacheHold{{Artifact: artifact, Caches: both, Complete: true}}}
	substitute := rpc.CacheReport{Holds: []rpc.CacheHold{{Artifact: artifact, Caches: both, Complete: true, Substitutes: both[1:]}}}
	readOnly := rpc.CacheReport{Holds: fetching, Fault: starling.FaultDiskReadOnly}
	full := rpc.CacheReport{Holds: fetching, Short: &rpc.Shortage{Full: true, Disk: true}}
	for name, tc := range map[string]struct {
		reports                                 []rpc.CacheReport // of a and b, every second
		replicas, placedAfter, broken, blocking int
		excluded                                []string
	}{
		"healthy":                 {reports: []rpc.CacheReport{complete, complete}},
		"read-only":               {reports: []rpc.CacheReport{complete, readOnly}, broken: 1, excluded: both[1:]},
		"full, without self-test": {reports: []rpc.CacheReport{complete, full}, broken: 1, excluded: both[1:]},
		"silent":                  {reports: []rpc.CacheReport{complete}, placedAfter: 2, broken: 1, excluded: both[1:]},
		"slow":                    {reports: []rpc.CacheReport{complete, {Holds: fetching}}, placedAfter: 2, excluded: both[1:]},
		"half of the chunks":      {reports: []rpc.CacheReport{complete, readOnly}, replicas: 1, placedAfter: never, broken: 1, excluded: both[1:]},
		"substitute":              {reports: []rpc.CacheReport{substitute, readOnly}, replicas: 1, broken: 1, excluded: both[1:]},
		"none works":              {reports: []rpc.CacheReport{full, readOnly}, placedAfter: never, broken: 2, blocking: 2},
		"only a broken one has it": {
			reports:     []rpc.CacheReport{{Holds: fetching}, {Holds: complete.Holds, Fault: starling.FaultDiskError}},
			placedAfter: never, broken: 1, excluded: both[1:],
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := NewCacheBoard()
			b.SetMembers([]starling.Node{teststate.Node("us", "a", starling.RoleCache), teststate.Node("us", "b", starling.RoleCache)})
			step := func(second int, reports ...rpc.CacheReport) []string {
				now := time.Unix(int64(second), 0)
				for i, r := range reports {
					r.Name = both[i]
					if err := b.Record(r, now); err != nil {
						t.Fatal(err)
					}
				}
				return b.review(func(d starling.Digest) bool { return d == artifact }, now)
			}
			placedAfter := never
			for second := range 15 {
				if step(second, tc.reports...); placedAfter == never && b.covered(artifact, cmp.Or(tc.replicas, 2)) {
					placedAfter = second
				}
			}
			blocking := b.Blocking("us")
			if placedAfter != tc.placedAfter || len(b.Broken("us")) != tc.broken || len(blocking) != tc.blocking || !slices.Equal(b.excluded, tc.excluded) {
				t.Errorf("placed after %d s, broken %v, blocking %v, excluded %v", placedAfter, b.Broken("us"), blocking, b.excluded)
			}
			if excluded := step(60, complete, complete); len(excluded)+len(b.Broken("us")) > 0 {
				t.Errorf("after the repair: excluded %v, broken %v", excluded, b.Broken("us"))
			}
		})
	}
}
