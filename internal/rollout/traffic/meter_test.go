package traffic

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// readMeter is a meter that is read every 5 s.
type readMeter struct {
	*Meter
	now time.Time
}

func newReadMeter() *readMeter {
	now := time.Unix(1e9, 0)
	return &readMeter{NewMeter(now), now}
}

func (m *readMeter) serve(release string, readings ...counts) *readMeter {
	m.Run(release)
	for _, c := range readings {
		m.now = m.now.Add(5 * time.Second)
		m.Add(release, c, m.now)
	}
	return m
}

func (m *readMeter) reject(release string) *readMeter {
	m.Reject(release)
	return m
}

// next switches to another release, and returns its traffic.
func (m *readMeter) next() starling.ReleaseTraffic {
	return m.serve("next").Report(m.now, false).Of("next")
}

func TestWhatTheNextReleaseIsComparedWith(t *testing.T) {
	a := func(readings ...counts) *readMeter { return newReadMeter().serve("a", readings...) }
	restarted := func(previous string, requests int64) *readMeter {
		m := a()
		m.RestoreBefore(starling.ReleaseTraffic{Previous: previous, Before: successes(requests)})
		return m
	}
	hundred := successes(100)
	for name, c := range map[string]struct {
		meter    *readMeter
		previous string
		requests int64
	}{
		"the last release":             {a(hundred).serve("b", successes(50)), "b", 50},
		"not a rejected one":           {a(hundred).serve("b", successes(50)).reject("b").reject("unknown"), "a", 100},
		"nothing if all are rejected":  {a(hundred).reject("a"), "", 0},
		"a revert keeps the history":   {a(hundred).serve("b").serve("c").serve("a", successes(30)), "a", 130},
		"of three releases":            {a(hundred).serve("b").serve("c").serve("d").serve("a", successes(30)), "a", 30},
		"five minutes of a busy app":   {a(slices.Repeat([]counts{successes(20)}, 61)...), "a", 1200},
		"more of a quiet one":          {a(slices.Repeat([]counts{successes(10)}, 100)...), "a", 1000},
		"restored, over 19 requests":   {restarted("a", 100).serve("a", successes(19)), "a", 100},
		"restored, but not over 20":    {restarted("a", 100).serve("a", successes(20)), "a", 20},
		"restored, but not over more":  {restarted("a", 10).serve("a", successes(11)), "a", 11},
		"restored for another release": {restarted("z", 100).serve("a", successes(5)), "a", 5},
		"not an outage that has ended": {a(failures(100), hundred), "a", 100},
		"nor refusals of half":         {a(percent(refusals(50)), hundred), "a", 100},
		"but fewer refusals":           {a(percent(refusals(49)), hundred), "a", 200},
		"and refusals that continue":   {a(refusals(100), refusals(100)), "a", 200},
	} {
		if got := c.meter.next(); got.Previous != c.previous || got.Before.Requests != c.requests {
			t.Errorf("%s: %d requests to %q, want %d to %q", name, got.Before.Requests, got.Previous, c.requests, c.previous)
		}
	}
}

func TestRateBeforeCoversSuccessesSinceAPauseOf15Seconds(t *testing.T) {
	none, fifty := counts{}, successes(50)
	for name, c := range map[string]struct {
		readings []counts
		want     float64
	}{
		"one reading":    {[]counts{fifty}, 0},
		"five seconds":   {[]counts{none, fifty}, 10},
		"after failures": {[]counts{none, failures(50), fifty}, 10},
		"a short pause":  {[]counts{none, fifty, none, none, fifty}, 5},
		"a long pause":   {[]counts{none, successes(500), none, none, none, fifty}, 10},
	} {
		if got := newReadMeter().serve("a", c.readings...).next().RateBefore; got != c.want {
			t.Errorf("%s: %g a second, want %g", name, got, c.want)
		}
	}
}

func TestProbesBeforeAreThoseOfTheLastMinute(t *testing.T) {
	m := newReadMeter().serve("a", counts{Probes: 9, FailedProbes: 9}).serve("a", slices.Repeat([]counts{{Probes: 1}}, 12)...)
	if got := m.next().Before; got.Probes != 12 || got.FailedProbes != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestReportHasTheRunningReleaseAndItsLastMinute(t *testing.T) {
	m := newReadMeter()
	if m.Add("unknown", successes(1), m.now); m.Report(m.now, false) != nil {
		t.Error("a meter without a release has a report")
	}
	m.serve("a", successes(1), successes(2))
	if got := m.Report(m.now.Add(55*time.Second), true).Of("a"); got.Total.Requests != 3 || got.Recent.Requests != 2 || got.Crashed != 1 {
		t.Errorf("got %+v", got)
	}
	if got := m.Report(m.now, false).Of("a"); got.Crashed != 0 {
		t.Errorf("without a crash: %+v", got)
	}
}

func TestWorseNeedsFiveErrorsAHarmfulRateAndFourDeviations(t *testing.T) {
	for name, c := range map[string]struct {
		a, b counts
		want bool
	}{
		"four errors":        {failures(4), successes(1000), false},
		"five errors":        {failures(5), successes(1000), true},
		"nothing to compare": {failures(100), counts{}, false},
		"1.5% against none":  {counts{Requests: 10_000, Errors: 150}, successes(10_000), false},
		"1.6% against none":  {counts{Requests: 10_000, Errors: 160}, successes(10_000), true},
		"3.9 deviations":     {percent(failures(33)), percent(failures(10)), false},
		"4.1 deviations":     {percent(failures(34)), percent(failures(10)), true},
	} {
		if got := Worse(c.a, c.b); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
