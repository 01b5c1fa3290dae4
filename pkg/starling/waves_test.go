package starling

import (
	"strings"
	"testing"
	"time"
)

func TestWaveCountsAreValidated(t *testing.T) {
	for waves, valid := range map[string]bool{
		"1 100%": true, "1 5 10% 100%": true, "1% 20 100%": true,
		"1": false, "0 100%": false, "-1 100%": false, "2 2 100%": false, "100% 5": false, "1.5 100%": false, "9% 1 5% 100%": false,
	} {
		if _, err := (&Strategy{Waves: strings.Fields(waves)}).Cutoffs(); (err == nil) != valid {
			t.Errorf("%s: %v", waves, err)
		}
	}
}

func TestWavesThatCannotFitTheDeadline(t *testing.T) {
	for _, c := range []struct {
		bake, window time.Duration
		groups       [][]string
		warns        bool
	}{
		{bake: time.Hour, warns: true},
		{bake: 20 * time.Minute},
		{bake: 10 * time.Minute, groups: [][]string{{"eu"}}, warns: true},
		{bake: 10 * time.Minute, groups: [][]string{{"eu", "us"}}},
		{bake: 20 * time.Minute, window: 9 * time.Minute},
		{bake: 20 * time.Minute, window: 11 * time.Minute, warns: true},
	} {
		d := Deployment{Regions: []Placing{{Name: "eu"}, {Name: "us"}}}
		d.Spec.Deploy = DeploySpec{Deadline: Duration(30 * time.Minute), Strategy: Strategy{
			Waves: []string{"1", "100%"}, Regions: c.groups, Bake: Duration(c.bake), Metrics: map[string]Metric{"errors": {Window: Duration(c.window)}},
		}}
		if text := d.DeadlineWarning(); (text != "") != c.warns {
			t.Errorf("%+v: %q", c, text)
		}
	}
}
