package outage

import (
	"strings"
	"testing"
	"time"
)

// play runs steps such as "stop a" one second apart. Machines a, b and c of one region, and x of another, serve at first.
func play(t *testing.T, limit func(int) int, script string) *Judge {
	j, now := New("shop", limit), time.Unix(0, 0)
	good, bad := Release{Version: 1}, Release{Version: 2, Bad: true}
	for name, region := range map[string]string{"a": "r1", "b": "r1", "c": "r1", "x": "r2"} {
		j.Join(now, name, region)
		j.Listen(now, name, good)
	}
	var page *Page
	for step := range strings.SplitSeq("ok a, ok b, ok c, ok x, "+script, ", ") {
		now = now.Add(time.Second)
		verb, m, _ := strings.Cut(step, " ")
		action := map[string]func(){
			"ok":         func() { j.Request(Request{m, now, now, good, ""}) },
			"late-ok":    func() { j.Request(Request{m, now.Add(-3 * time.Second), now, good, ""}) },
			"refused":    func() { j.Request(Request{m, now, now, Release{}, "refused"}) },
			"500":        func() { j.Request(Request{m, now, now, bad, "500"}) },
			"late-500":   func() { j.Request(Request{m, now.Add(-3 * time.Second), now, bad, "500"}) },
			"page":       func() { page = j.Page(good) },
			"bad-page":   func() { page = j.Page(bad) },
			"asset":      func() { j.Asset(page, Request{m, now, now, Release{}, ""}) },
			"404":        func() { j.Asset(page, Request{m, now, now, good, "404"}) },
			"start-bad":  func() { j.Start(now, m, bad) },
			"listen":     func() { j.Listen(now, m, good) },
			"listen-bad": func() { j.Listen(now, m, bad) },
			"stop":       func() { j.Stop(now, m, good) },
			"fault":      func() { j.Fault(now, m, "reboot") },
			"repair":     func() { j.Repair(now, m) },
			"drain":      func() { j.Drain(now, m, true) },
			"wait":       func() { now = now.Add(recoveryLimit) },
		}[verb]
		if action == nil {
			t.Fatalf("unknown step %q", step)
		}
		action()
	}
	return j
}

func TestJudge(t *testing.T) {
	one := func(int) int { return 1 }
	for _, c := range []struct {
		name   string
		limit  func(int) int
		script string
		want   Counts
	}{
		{"a drain explains nothing", nil, "drain a, refused a", Counts{WithoutCause: 1}},
		{"a fault explains only its machine", nil, "fault a, refused a, refused b", Counts{ByFault: 1, WithoutCause: 1}},
		{"recovery ends a fault", nil, "fault a, repair a, late-ok a, refused a, ok a, refused a", Counts{ByFault: 1, WithoutCause: 1}},
		{"recovery has a limit", nil, "fault a, wait, refused a, repair a, wait, refused a", Counts{ByFault: 1, WithoutCause: 1}},
		{"replacement ends a bad release", nil, "500 a, refused a, ok a, refused a", Counts{ByBadRelease: 2, WithoutCause: 1}},
		{"return to a bad release", nil, "500 a, ok a, 500 a, 500 b", Counts{ByBadRelease: 2, WithoutCause: 1, Returned: 1}},
		{"requests in progress are no return", nil, "500 a, late-ok a, 500 a, ok a, late-500 a", Counts{ByBadRelease: 3}},
		{"a bad start beside a good release", nil, "start-bad a, refused a", Counts{WithoutCause: 1}},
		{"a bad start after a stop", one, "stop a, start-bad a, refused a", Counts{ByBadRelease: 1}},
		{"no endpoint despite working machines", one, "fault a, refused", Counts{WithoutCause: 1}},
		{"no endpoint after faults", one, "fault a, fault b, drain c, refused", Counts{ByFault: 1}},
		{"one stop at a time in each region", one, "stop a, stop x, listen a, stop b", Counts{}},
		{"all stop at once", one, "stop a, stop b, stop c", Counts{Exceeded: 2}},
		{"faults and drains are outside the cap", one, "fault a, stop a, drain b, stop b, stop c", Counts{}},
		{"errors are outside the cap", one, "stop a, listen-bad a, 500 a, stop b, stop a", Counts{ByBadRelease: 1}},
		{"a recovered machine counts again", one, "fault a, stop a, repair a, listen a, ok a, stop a, stop b", Counts{Exceeded: 1}},
		{"a page breaks once", nil, "page, asset a, page, 404 a, 404 b", Counts{WithoutCause: 2, PageLoads: 2, BrokenPages: 1, BrokenWithoutCause: 1}},
		{"a fault explains a broken page", nil, "fault a, page, 404 a", Counts{ByFault: 1, PageLoads: 1, BrokenPages: 1}},
		{"each asset needs a cause", nil, "fault a, page, 404 a, 404 b", Counts{ByFault: 1, WithoutCause: 1, PageLoads: 1, BrokenPages: 1, BrokenWithoutCause: 1}},
		{"a bad page explains its assets", nil, "bad-page, 404 b, refused b", Counts{ByBadRelease: 1, WithoutCause: 1, PageLoads: 1, BrokenPages: 1}},
		{"an asset replaces no bad release", nil, "500 a, page, asset a, 500 a", Counts{ByBadRelease: 2, PageLoads: 1}},
	} {
		got := play(t, c.limit, c.script).Counts
		if got.Requests = 0; got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestIncidentsAreGroupedAndBounded(t *testing.T) {
	j := play(t, nil, "drain a, drain b, refused a, refused a"+strings.Repeat(", wait, refused a", 2*maxIncidents))
	if len(j.Failures) != maxIncidents {
		t.Fatalf("got %d incidents", len(j.Failures))
	}
	if f := j.Failures[0]; f.Machine != "a" || f.Requests != 2 || f.Events[len(f.Events)-1] != "-2.0s a: drained: true" {
		t.Errorf("got %+v", f)
	}
}
