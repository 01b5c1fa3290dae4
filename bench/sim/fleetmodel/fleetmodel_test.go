package fleetmodel

import (
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/bench/rig/vclock"
)

func TestADayHasTheDescribedDeployments(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := Default()
		f.Deployments = rapid.IntRange(1, 500).Draw(t, "deployments")
		f.BusiestHour = rapid.IntRange((f.Deployments+23)/24, f.Deployments).Draw(t, "busiest hour")
		f = f.Completed()
		all := f.Submissions(1)
		var hours [24]int
		for _, s := range all {
			hours[s.At/time.Hour]++
		}
		if len(all) != f.Deployments || slices.Max(hours[:]) != f.BusiestHour {
			t.Errorf("%d submissions, by hour %v", len(all), hours)
		}
	})
}

func TestBuildsHaveTheDescribedTimes(t *testing.T) {
	f := Default().Completed()
	f.Build, f.BuildSpread, f.Costs = 2*time.Minute, 3, Costs{}
	var minutes []float64
	for _, s := range f.Submissions(4) {
		minutes = append(minutes, s.Build.Minutes())
	}
	slices.Sort(minutes)
	if median, p95 := minutes[len(minutes)/2], minutes[len(minutes)*95/100]; math.Abs(median-2) > 0.1 || math.Abs(p95-6) > 0.3 {
		t.Errorf("the median is %.2f min, and the 95th percentile %.2f", median, p95)
	}
}

func TestALinkServesPriorityAndThenDeadlines(t *testing.T) {
	var clock vclock.Queue
	l := NewLink(&clock, 100)
	ends := map[string]time.Duration{}
	send := func(name string, bytes float64, priority int, deadline time.Duration) *Transfer {
		return l.Send(bytes, priority, deadline, func() { ends[name] = clock.Now.Round(time.Millisecond) })
	}
	send("far", 500, 0, time.Hour)
	send("near", 750, 0, time.Minute)
	gone := send("gone", 1e6, 0, 2*time.Hour)
	clock.At(0, func() { l.Cancel(gone) })
	clock.At(5*time.Second, func() { send("urgent", 300, 1, time.Hour) })
	for e, ok := clock.Next(time.Hour); ok; e, ok = clock.Next(time.Hour) {
		e.Do()
	}
	// near: 5 s at 75, then 3 s nothing, then 5 s at 75; far: 10 s at 25, then all.
	want := map[string]time.Duration{"urgent": 8 * time.Second, "near": 13 * time.Second, "far": 15500 * time.Millisecond}
	if !maps.Equal(ends, want) {
		t.Errorf("ended %v, want %v", ends, want)
	}
	if busy := l.Busy.Mean(time.Hour) * 3600; math.Abs(busy-15.5) > 0.01 {
		t.Errorf("busy for %.3f s", busy)
	}
}
