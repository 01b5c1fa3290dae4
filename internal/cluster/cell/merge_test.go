package cell

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func slots(of ...int) starling.Slots {
	var s starling.Slots
	for _, i := range of {
		s.Set(i)
	}
	return s
}

func TestMergeCountsNobodyTwice(t *testing.T) {
	order := Rank("c1", []string{"a", "b", "c"}, 3)
	first, second, third := order[0], order[1], order[2]
	now := time.Unix(1000, 0)
	for name, tc := range map[string]struct {
		said []Said
		want []string
	}{
		"one":              {[]Said{{second, slots(0, 1, 2), now, false}}, []string{second}},
		"nobody":           {nil, nil},
		"silent for long":  {[]Said{{second, slots(0), now.Add(-rpc.CellSilentAfter), false}}, nil},
		"two halves":       {[]Said{{second, slots(2, 3), now, false}, {first, slots(0, 1), now, false}}, []string{first, second}},
		"deposed, unaware": {[]Said{{second, slots(1, 2, 3), now, false}, {first, slots(0, 1, 2, 3), now, false}}, []string{first}},
		"dead, replaced":   {[]Said{{second, slots(1, 2, 3), now, false}, {first, slots(0, 1, 2, 3), now.Add(-4 * time.Second), false}}, []string{second}},
		"slow, alone":      {[]Said{{first, slots(0, 1), now.Add(-4 * time.Second), false}}, []string{first}},
		"halves and a stale word": {[]Said{
			{third, slots(4), now.Add(-6 * time.Second), false}, {first, slots(0, 1), now, false}, {second, slots(2, 3), now, false},
		}, []string{first, second, third}},
	} {
		var got []string
		for _, i := range Merge("c1", tc.said, now) {
			got = append(got, tc.said[i].Relay)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestReportsBuildOnEachOther(t *testing.T) {
	app := func(name string, staged int) rpc.CellApp {
		return rpc.CellApp{App: name, Counts: starling.Counts{Target: 9, Staged: staged}}
	}
	text := func(r rpc.CellReport) (out string) {
		for _, a := range r.Apps {
			out += fmt.Sprintf("%s=%d ", a.App, a.Counts.Staged)
		}
		return out
	}
	r1, ok := Whole(nil, rpc.CellReport{Cell: "c", Seq: 1, Apps: []rpc.CellApp{app("c", 1), app("a", 1)}})
	if !ok || text(r1) != "a=1 c=1 " {
		t.Fatalf("%t %s", ok, text(r1))
	}
	r2, ok := Whole(&r1, rpc.CellReport{Cell: "c", Seq: 2, Base: 1, Apps: []rpc.CellApp{app("b", 2), app("a", 2)}, Gone: []string{"c"}})
	if !ok || text(r2) != "a=2 b=2 " || r2.Seq != 2 {
		t.Fatalf("%t %s", ok, text(r2))
	}
	for name, before := range map[string]*rpc.CellReport{"none": nil, "an older one": &r1} {
		if _, ok := Whole(before, rpc.CellReport{Cell: "c", Seq: 3, Base: 2}); ok {
			t.Errorf("built on %s", name)
		}
	}
}

func TestAddApps(t *testing.T) {
	a := rpc.CellApp{App: "web", Revision: 3, Counts: starling.Counts{Target: 2, Healthy: 1}, Unheard: 1,
		Bytes: starling.Bytes{Artifact: 10, Peer: 1}, Held: map[string]int{"x": 1}, Users: map[string]int{"root": 1}}
	b := rpc.CellApp{App: "web", Revision: 2, Counts: starling.Counts{Target: 3, Healthy: 3}, Bytes: starling.Bytes{Artifact: 10, Peer: 2}, Held: map[string]int{"x": 2, "y": 1},
		Users: map[string]int{"root": 2, starling.OwnUser: 1}}
	a.Progress.Count(1, 2)
	b.Progress.Count(1, 2)
	sum := AddApps(a, b)
	if sum.Revision != 2 || sum.Counts.Target != 5 || sum.Counts.Healthy != 4 || sum.Unheard != 1 || sum.Bytes != (starling.Bytes{Artifact: 10, Peer: 3}) ||
		sum.Held["x"] != 3 || sum.Held["y"] != 1 || sum.Users["root"] != 3 || sum.Users[starling.OwnUser] != 1 || a.Users["root"] != 1 || sum.Progress[10] != 2 || a.Held["x"] != 1 {
		t.Errorf("%+v", sum)
	}
}

func TestIsolatedSpeakerGivesWay(t *testing.T) {
	now, order := time.Now(), Rank("c1", []string{"a", "b"}, 2)
	said := []Said{{Relay: order[0], Alive: starling.Slots{7}, At: now, Isolated: true}, {Relay: order[1], Alive: starling.Slots{6}, At: now}}
	if both, alone := Merge("c1", said, now), Merge("c1", said[:1], now); !slices.Equal(both, []int{1}) || len(alone) != 1 {
		t.Errorf("believed %v of both, and %v of the isolated one alone", both, alone)
	}
}
