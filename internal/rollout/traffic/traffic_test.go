package traffic

import (
	"math"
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

func TestQuantilesMatchTheSortedLatencies(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	c, all := counts{Latency: make([]int64, starling.LatencyBuckets)}, make([]time.Duration, 10_000)
	for i := range all {
		all[i] = time.Duration(4e7 * math.Exp(rng.NormFloat64()))
		c.Latency[starling.LatencyBucket(all[i])]++
	}
	slices.Sort(all)
	for _, i := range []int{1000, 5000, 9000, 9900} {
		got, slower := c.Quantile(float64(i)/1e4), c.SlowerThan(all[i])
		if math.Abs(float64(got)/float64(all[i])-1) > 0.03 || math.Abs(slower-float64(len(all)-i)) > 30 {
			t.Errorf("request %d took %s: the histogram gives %s, and %.0f slower ones", i, all[i], got, slower)
		}
	}
}

// The stated false-alarm rate must hold although the test is read after every block, and the common error rate and the split change.
func TestFalseAlarmRate(t *testing.T) {
	const runs, alpha = 1000, 0.05
	rng := rand.New(rand.NewPCG(5, 6))
	draw := func(rate float64) (s sample) {
		for range 5 + rng.IntN(30) {
			if s.trials++; rng.Float64() < rate {
				s.events++
			}
		}
		return s
	}
	alarms := func(factor float64) (n float64) {
		for range runs {
			var e evidence
			for e.blocks < 200 && e.value() < 1/alpha {
				common := rng.Float64() / 5
				tested, rate := difference(draw(factor*common), draw(common), sample{})
				e.observe(higher(), tested, rate)
			}
			if e.value() >= 1/alpha {
				n++
			}
		}
		return n / runs
	}
	if equal, doubled := alarms(1), alarms(2); equal > alpha || doubled < 0.99 {
		t.Errorf("alarms: %.3f of equal rates, %.3f of doubled ones", equal, doubled)
	}
}

func TestHistoryIncludesOnlyAnOutageThatContinues(t *testing.T) {
	for errors, want := range map[[6]int64]float64{{0, 100, 100, 0, 0, 0}: 0, {0, 0, 0, 0, 0, 100}: 1, {0, 0, 0, 0, 0, 20}: 0, {5, 5, 5, 5, 5, 5}: 0.05} {
		now := time.Unix(1e9, 0)
		m := NewMeter(now)
		m.Run("old")
		for _, n := range errors {
			now = now.Add(slotLength)
			m.Add("old", counts{Requests: 100, Errors: n}, now)
		}
		m.Run("new")
		if got := m.Report(now, false).Of("new"); got.Before.Requests == 0 || got.Before.ErrorRate() != want || got.Previous != "old" {
			t.Errorf("%v: %+v, want the rate %g", errors, got, want)
		}
	}
}
