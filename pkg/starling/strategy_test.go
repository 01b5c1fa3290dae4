package starling

import (
	"strings"
	"testing"
	"time"
)

func TestSteps(t *testing.T) {
	taking := []Placing{{Name: "ap"}, {Name: "eu"}, {Name: "us"}}
	s := Strategy{Waves: []string{"10%", "100%"}, Regions: [][]string{{"eu"}, {"moon"}, {"us"}}}
	var text []string
	last := map[string]Cutoff{}
	steps := s.Steps(taking)
	for i, step := range steps {
		all, ahead, err := s.Reach(step.Index, i == len(steps)-1)
		if err != nil {
			t.Fatal(err)
		}
		g := Goal{Cutoff: all, Ahead: ahead}
		for _, r := range []string{"ap", "eu", "us", "moon", "new"} { // no region ever falls back
			c := g.In(r).Cutoff
			if c < last[r] {
				t.Errorf("%s falls from %d to %d at step %d", r, last[r], c, step.Index)
			}
			last[r] = c
		}
		text = append(text, strings.Join(step.Regions, ",")+":"+step.Share)
	}
	if got := strings.Join(text, " "); got != "eu:10% eu:100% us:10% us:100% ap:10% ap:100%" {
		t.Errorf("steps %s", got)
	}
	for r, c := range last {
		if c != CutoffAll {
			t.Errorf("%s ends at %d", r, c)
		}
	}
	if _, _, err := s.Reach(99, false); err == nil {
		t.Error("there is a step 99")
	}
}

func TestAllowance(t *testing.T) {
	for text, most := range map[string]int{"0": 0, "3": 3, "0%": 0, "10%": 10, "100%": 100, " 2 ": 2} {
		a, err := ParseAllowance(text)
		if err != nil || a.Exceeded(most, 100) || !a.Exceeded(most+1, 100) {
			t.Errorf("%q allows not %d of 100: %+v, %v", text, most, a, err)
		}
	}
	for _, text := range []string{"", "-1", "x", "101%", "1.5"} {
		if _, err := ParseAllowance(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

// A machine is asked to be healthy for as long as the longer of the two says.
func TestMinHealthyTimeRaisesTheCheck(t *testing.T) {
	app := App{Name: "x", Deploy: DeploySpec{Health: &Health{TCP: "127.0.0.1:1"}}}
	app.Deploy.Strategy.MinHealthyTime = Duration(20 * time.Second)
	app.SetDefaults()
	if err := app.Validate(); err != nil {
		t.Fatal(err)
	}
	if got := app.Deploy.ForMachines().Health.HealthyAfter; got != Duration(20*time.Second) {
		t.Errorf("healthy after %s", got)
	}
	if got := app.Deploy.Health.HealthyAfter; got != Duration(3*time.Second) {
		t.Errorf("the app's own check was changed to %s", got)
	}
	app.Deploy.Strategy.MinHealthyTime = Duration(time.Minute)
	if err := app.Validate(); err == nil || !strings.Contains(err.Error(), "deploy.strategy.min_healthy_time") {
		t.Errorf("longer than the check's deadline: %v", err)
	}
}
