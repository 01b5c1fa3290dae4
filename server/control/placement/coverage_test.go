package placement

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestWhenAnArtifactIsPlaced(t *testing.T) {
	const never = -1
	type reports = []rpc.CacheReport
	outdated := holds(rpc.CacheHold{Complete: true, Caches: []string{"b"}, Problem: "no room"})
	for name, c := range map[string]struct {
		from             map[int]reports // by second; they are repeated until the next ones
		replicas, placed int
		late             bool
	}{
		"a second copy may take as long as the first": {map[int]reports{0: {begun, begun}, 5: {whole, begun}}, 2, 10, true},
		"time counts from the first report":           {map[int]reports{0: {unlisted, unlisted}, 5: {whole, begun}}, 2, 7, true},
		"a lost first copy does not count":            {map[int]reports{0: {whole, begun}, 1: {begun, begun}, 3: {whole, begun}}, 2, 6, true},
		"a cache that has failed is not awaited":      {map[int]reports{0: {whole, failed}}, 2, 0, false},
		"another one still is":                        {map[int]reports{0: {begun, failed, whole}}, 3, 2, true},
		"a share of other members is awaited":         {map[int]reports{0: {whole, outdated}}, 2, 2, true},
		"a silent cache's share does not count":       {map[int]reports{0: {begun, whole}, 1: {begun}, 12: {whole}}, 1, never, true},
		"no replicas count as one":                    {map[int]reports{0: {whole, whole}}, 0, 0, false},
	} {
		l, placed, last := newLeader(t, []string{"a", "b", "c"}[:len(c.from[0])]...), never, reports{}
		l.replicas = c.replicas
		l.setGoals(goalOf("web", 1))
		for second := range 15 {
			if next, ok := c.from[second]; ok {
				last = next
			}
			l.report(second, last...)
			for _, decision := range l.round() {
				l.Must(raftfsm.TypeArtifactPlaced, decision)
				placed = second
			}
		}
		if excluded := l.wants.Current().Excluded; placed != c.placed || (len(excluded) > 0) != c.late {
			t.Errorf("%s: placed at second %d, want %d; excluded %v", name, placed, c.placed, excluded)
		}
	}
}
