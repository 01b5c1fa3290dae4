package traffic

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestMergedHistoryCoversBrokenMachines(t *testing.T) {
	report := func(errors int64) *starling.TrafficReport {
		c := counts{Requests: 500, Errors: errors}
		return &starling.TrafficReport{Stream: 1, Releases: []starling.ReleaseTraffic{{Deployment: "new", Machines: 1, Recent: c, Before: c}}}
	}
	var cell, region Merger
	merged := cell.Merge(map[string]*starling.TrafficReport{"a": report(0), "b": report(300)}, "new", time.Now())
	got := region.Merge(map[string]*starling.TrafficReport{"cell": merged}, "new", time.Now()).Of("new")
	if got.Before.Errors != 0 || got.AllBefore().ErrorRate() != 0.3 || got.Recent.ErrorRate() != 0.3 {
		t.Errorf("got %+v", got)
	}
}

// Machines and two levels of mergers repeat and skip reports, and machines switch. The top must count each reported request once.
func TestMergedTotalsEqualTheRequests(t *testing.T) {
	rng, now := rand.New(rand.NewPCG(1, 2)), time.Unix(1e9, 0)
	var cell, region Merger
	var top *starling.TrafficReport
	meters, runs, want := make([]*Meter, 5), slices.Repeat([]string{"old"}, 5), map[string]int64{}
	deliver := func(toRegion bool) {
		reports := map[string]*starling.TrafficReport{}
		for i, m := range meters {
			reports[strconv.Itoa(i)] = m.Report(now, false).Checked(1)
		}
		if r := cell.Merge(reports, "new", now); toRegion {
			top = region.Merge(map[string]*starling.TrafficReport{"speaker": r}, "new", now)
		}
	}
	restart := func(i int) {
		meters[i] = NewMeter(now)
		meters[i].Run(runs[i])
		meters[i].Add(runs[i], counts{Requests: 2e6, Errors: 1e6}, now) // the proxy's counts from before the restart
	}
	for i := range meters {
		restart(i)
	}
	deliver(true)
	for step := range 2000 {
		now = now.Add(time.Second)
		switch i := rng.IntN(len(meters)); {
		case step%300 == 0 && i > 0:
			deliver(false)
			runs[i] = "new"
			meters[i].Run("new")
		case step%70 == 0:
			deliver(false)
			restart(i)
			deliver(false)
		case step%3 == 0:
			deliver(rng.IntN(2) == 0)
		default:
			n := rng.Int64N(100)
			meters[i].Add(runs[i], counts{Requests: 2 * n, Errors: n, Latency: []int64{0, n}}, now)
			want[runs[i]] += n
		}
	}
	deliver(true)
	for _, release := range []string{"old", "new"} {
		if got, n := top.Of(release).Total, want[release]; n == 0 || got.Requests != 2*n || got.Errors != n || got.Timed() != n {
			t.Errorf("%s: %+v, want %d errors and as many answers", release, got, n)
		}
	}
}

func TestMergedReportIsBoundedAndHasTheNewestRelease(t *testing.T) {
	reports := map[string]*starling.TrafficReport{}
	for i := range 1501 {
		reports[strconv.Itoa(i)] = &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: strconv.Itoa(i / 100), Machines: 1}}}
	}
	if r := new(Merger).Merge(reports, "15", time.Unix(1, 0)); r.Checked(100).Of("15").Machines != 1 {
		t.Errorf("%+v", r)
	}
}

func TestOneMachinesErrorsLeaveTheOthersUnaffected(t *testing.T) {
	sources := map[string]*starling.TrafficReport{}
	for name, errors := range map[string]int64{"hung": 100, "at the limit": 1, "well": 0} {
		sources[name] = &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "d1", Machines: 1, Recent: counts{Requests: 100, Errors: errors}}}}
	}
	cell := new(Merger).Merge(sources, "d1", time.Unix(1, 0))
	region := new(Merger).Merge(map[string]*starling.TrafficReport{"a": cell, "b": cell}, "d1", time.Unix(1, 0))
	if got := region.Of("d1"); got.Machines != 6 || got.Unaffected != 2 {
		t.Errorf("%+v", got)
	}
}

func TestOnlySingleMachinesAreCountedAsUnaffected(t *testing.T) {
	cell := &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "d1", Machines: 3, Unaffected: 3, Crashed: 1, RateBefore: 5}}}
	got := new(Merger).Merge(map[string]*starling.TrafficReport{"a": cell, "b": cell}, "d1", time.Unix(1, 0)).Of("d1")
	if got.Unaffected != 6 || got.Crashed != 2 || got.RateBefore != 10 {
		t.Errorf("%+v", got)
	}
}
