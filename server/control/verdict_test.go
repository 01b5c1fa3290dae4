package control

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestVerdicts(t *testing.T) {
	type series = []starling.Sample
	one := func(v float64) series { return series{{Value: v}} }
	by := func(label, name string, v float64) starling.Sample {
		return starling.Sample{Labels: map[string]string{label: name, labelRelease: figure(v)}, Value: v}
	}
	absolute := starling.Metric{Min: new(0.0), Max: new(5.0)}
	relative := starling.Metric{MinRatio: new(0.5), MaxRatio: new(2.0), Margin: 0.25}
	both := starling.Metric{Max: new(5.0), MaxRatio: new(2.0)}
	now, away, nan := time.Unix(1000, 0), errors.New("away"), math.NaN()
	for _, c := range []struct {
		m    starling.Metric
		r    Reading // without Old: there is no old release
		want string
	}{
		{absolute, Reading{New: one(5)}, "passed: 5 is within bounds"},
		{absolute, Reading{New: one(5.5)}, "failed: 5.5 is above 5"},
		{absolute, Reading{New: one(-1)}, "failed: -1 is below 0"},
		{starling.Metric{Min: new(1.0)}, Reading{New: one(math.Inf(1))}, "failed: +Inf is beyond any bound"},
		{absolute, Reading{}, "unknown: no data for the new release"},
		{absolute, Reading{Err: away}, `unknown: Prometheus "main": away`},
		{absolute, Reading{New: series{by("p", "a", 1), by("p", "b", nan)}}, `unknown: NaN for {p="b"}, for example 0/0 without traffic`},
		{absolute, Reading{New: series{by("p", "a", nan), by("p", "b", 6), by("p", "c", 9), by("p", "d", 1)}}, `failed: 9 for {p="c"} is above 5`},
		{absolute, Reading{New: series{by(labelRegion, "eu", 1)}}, "unknown: no data for region us"},
		{relative, Reading{New: one(0.25), Old: []series{one(0)}}, "passed: 0.25 is within bounds; the old release has 0"},
		{relative, Reading{New: one(-4), Old: []series{one(-4)}}, "passed: -4 is within bounds; the old release has -4"},
		{relative, Reading{New: one(1), Old: []series{one(4)}}, "failed: 1 is below 1.75; the old release has 4"},
		{relative, Reading{New: one(3), Old: []series{one(nan), one(1)}}, "failed: 3 is above 2.25; the old release had 1 before the roll-out"},
		{relative, Reading{New: one(3), Old: []series{one(math.Inf(1)), nil}}, "unknown: no data for the old release"},
		{
			relative, Reading{New: series{by("p", "a", 90), by("p", "b", 3)}, Old: []series{{by("p", "b", 1), by("p", "a", 100)}}},
			`failed: 3 for {p="b"} is above 2.25; the old release has 1`,
		},
		{relative, Reading{New: one(3)}, "skipped: 3; there is no old release to compare with"},
		{relative, Reading{}, "unknown: no data for the new release"},
		{both, Reading{New: one(3)}, "passed: 3 is within bounds; there is no old release to compare with"},
		{both, Reading{New: one(6), Old: []series{nil}, Err: away}, "failed: 6 is above 5"},
		{both, Reading{New: one(3), Old: []series{nil}, Err: away}, `unknown: Prometheus "main": away`},
	} {
		c.m.Source, c.m.Failures, c.m.Patience = "main", 1, starling.Duration(time.Minute)
		q := Question{Metric: c.m, OldAt: []time.Time{{}, now}[:len(c.r.Old)], regions: []string{"eu", "us"}, baked: true}
		if v := q.Judge(&c.r, now); string(v.State)+": "+v.Reason != c.want {
			t.Errorf("%s: %s\nwant %s", v.State, v.Reason, c.want)
		}
	}
}
