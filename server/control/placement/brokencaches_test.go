package placement

import (
	"cmp"
	"slices"
	"strings"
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

// health runs a round, and returns the excluded caches and the fault of the first broken one.
func (l *leader) health() (excluded string, fault starling.NodeFault) {
	l.round()
	if broken := l.caches.Broken("east"); len(broken) > 0 {
		fault = broken[0].Fault
	}
	return strings.Join(l.wants.Current().Excluded, " "), fault
}

func TestALateCacheIsExcludedForThirtySeconds(t *testing.T) {
	l := newLeader(t, "a", "b")
	l.setGoals(goalOf("web", 1))
	for _, step := range []struct {
		second         int
		excluded       string
		fault, reports starling.NodeFault
	}{
		{second: 0}, {second: 1}, {second: 2, excluded: "b"}, {second: 31, excluded: "b"}, {second: 32},
		{second: 61, excluded: "b", fault: starling.FaultStalled}, // again within 30 s
		{second: 62, excluded: "b", fault: starling.FaultDiskError, reports: starling.FaultDiskError},
		{second: 90, excluded: "b", fault: starling.FaultStalled}, {second: 91},
		{second: 121, excluded: "b"},
	} {
		l.report(step.second, begun, rpc.CacheReport{Fault: step.reports})
		if excluded, fault := l.health(); excluded != step.excluded || fault != step.fault {
			t.Errorf("%+v: excluded %q, fault %q", step, excluded, fault)
		}
	}
}

func TestARestartedCacheIsNotLateForWhatIsNoLongerWanted(t *testing.T) {
	l := newLeader(t, "a", "b")
	l.setGoals(goalOf("web", 1))
	for second := range 3 {
		l.report(second, begun, unlisted)
		l.round()
	}
	l.setGoals(goalOf("web", 2))
	l.allLiveBut("b")
	if excluded, _ := l.health(); excluded != "b" {
		t.Errorf("while it is dead, excluded %q", excluded)
	}
	l.allLiveBut()
	if excluded, _ := l.health(); excluded != "" {
		t.Errorf("after its return, excluded %q", excluded)
	}
}

func TestALateCacheIsKeptIfTheOtherIsBroken(t *testing.T) {
	l := newLeader(t, "a", "b")
	l.setGoals(goalOf("web", 1))
	for second := range 3 {
		l.report(second, rpc.CacheReport{Holds: begun.Holds, Fault: starling.FaultDiskError}, unlisted)
		if excluded, _ := l.health(); excluded != "a" {
			t.Errorf("second %d: excluded %q", second, excluded)
		}
	}
}

func TestANewCacheIsUnresponsiveAfterTwelveSeconds(t *testing.T) {
	l := newLeader(t, "a")
	l.names = append(l.names, "new")
	l.allLiveBut()
	if l.report(0, unlisted); len(l.caches.Broken("east")) > 0 {
		t.Error("it is broken at once")
	}
	for second, want := range []starling.NodeFault{11: "", 12: starling.FaultUnresponsive} {
		l.report(second, unlisted)
		if _, fault := l.health(); fault != want {
			t.Errorf("second %d: fault %q", second, fault)
		}
	}
}

func TestShortagesOfACache(t *testing.T) {
	for _, c := range []struct {
		short          rpc.Shortage
		reports, fault starling.NodeFault
		warning        string
	}{
		{warning: "cache a is almost full of"},
		{short: rpc.Shortage{Full: true}, warning: "cache a is full of"},
		{short: rpc.Shortage{Disk: true}, warning: "disk of cache a is almost full"},
		{short: rpc.Shortage{Full: true, Disk: true}, warning: "disk of cache a is full", fault: starling.FaultDiskFull},
		{short: rpc.Shortage{Full: true, Disk: true}, reports: starling.FaultDiskError, warning: "is full", fault: starling.FaultDiskError},
	} {
		l := newLeader(t, "a", "b")
		l.report(0, rpc.CacheReport{Short: &c.short, Fault: c.reports}, unlisted)
		warnings := l.caches.Warnings()
		if _, fault := l.health(); fault != c.fault || len(warnings) != 1 || !strings.Contains(warnings[0].Text, c.warning) {
			t.Errorf("%+v: fault %q, warnings %+v", c, fault, warnings)
		}
	}
}
