package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestTimeSpentInHealthWindows(t *testing.T) {
	check := func(after time.Duration) *starling.Health {
		return &starling.Health{HTTP: "http://127.0.0.1:$PORT/", HealthyAfter: starling.Duration(after)}
	}
	oneByOne := func(d *starling.DeploySpec) { d.Strategy.MaxUnavailable = "1" }
	for name, c := range map[string]struct {
		change      func(*starling.DeploySpec) // of an app that stops before it switches, with a window of 5 seconds
		first, same bool                       // its first release; its present release again
		took, want  time.Duration
	}{
		"all at once":                 {change: func(*starling.DeploySpec) {}, took: time.Minute, want: 5 * time.Second},
		"one by one":                  {change: oneByOne, took: time.Minute, want: 20 * time.Second},
		"two by two":                  {change: func(d *starling.DeploySpec) { d.Strategy.MaxUnavailable = "2" }, took: time.Minute, want: 10 * time.Second},
		"three and one":               {change: func(d *starling.DeploySpec) { d.Strategy.MaxUnavailable = "3" }, took: time.Minute, want: 10 * time.Second},
		"only whole windows that fit": {change: oneByOne, took: 14 * time.Second, want: 10 * time.Second},
		"a first release stops none":  {change: oneByOne, first: true, took: time.Minute, want: 5 * time.Second},
		"machines already run it":     {change: oneByOne, same: true, took: time.Minute},
		"overlapping releases":        {change: func(d *starling.DeploySpec) { oneByOne(d); d.Alone, d.Switch = false, starling.SwitchProxy }, took: time.Minute, want: 5 * time.Second},
		"a short window":              {change: func(d *starling.DeploySpec) { d.Health = check(time.Second / 2) }, took: time.Minute, want: time.Second / 2},
		"no check":                    {change: func(d *starling.DeploySpec) { d.Health = nil }, took: time.Minute, want: time.Second},
		"no check, but a minimum time": {change: func(d *starling.DeploySpec) {
			d.Health, d.Strategy.MinHealthyTime = nil, starling.Duration(3*time.Second)
		}, took: time.Minute, want: 3 * time.Second},
		"only files": {change: func(d *starling.DeploySpec) { *d = starling.DeploySpec{} }, took: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 4)
			w.app("web", func(a *starling.App) {
				a.Deploy.Health, a.Deploy.Alone, a.Deploy.Port = check(5*time.Second), true, 8080
				c.change(&a.Deploy)
			})
			if !c.first {
				w.release("web")
			}
			w.allMachines(keepsActivating)
			id := w.deploy("web", func(s *raftfsm.Submit) {
				if c.same {
					s.Artifact = testArtifact("d1").Digest
				}
			})
			w.advance(c.took)
			w.allMachines(nil)
			if got := w.reach(id, starling.PhaseSucceeded).AppTime.WindowsMS; got != c.want.Milliseconds() {
				t.Errorf("%d ms, want %s", got, c.want)
			}
		})
	}
}

func TestBakesAndMeasurementsCountAsWindows(t *testing.T) {
	w := newWorld(t, 2)
	id := w.rollOutWeb(withCanaryBake(10*time.Second), func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"1", "2", "100%"} })
	w.advance(10 * time.Second) // the first machine was healthy at once
	w.advance(15 * time.Second) // the second had time for its window of one second
	if got := w.wantPhase(id, starling.PhaseSucceeded).AppTime.Windows; got != (starling.Windows{WindowsMS: 21_000, Healthy: 2}) {
		t.Errorf("two bakes: %+v", got)
	}

	id = w.rollOutWeb(withErrorMetric(nil))
	w.answerQuestion(w.questionAfter(90*time.Second), 1)
	if got := w.reach(id, starling.PhaseSucceeded).AppTime.WindowsMS; got != 90_000 {
		t.Errorf("one measurement: %d ms", got)
	}

	id = w.rollOutWeb(withTrafficAnalysis(starling.TrafficAnalysis{}))
	w.advance(2 * time.Second) // a wave without visitors waits this long
	if got := w.wantPhase(id, starling.PhaseSucceeded).AppTime.WindowsMS; got != 2000 {
		t.Errorf("traffic analysis: %d ms", got)
	}
}

func TestAWindowCountsOnlyForMachinesThatSwitchedInTheStep(t *testing.T) {
	check := &starling.Health{HTTP: "http://127.0.0.1/", HealthyAfter: starling.Duration(time.Second / 2)}
	for name, c := range map[string]struct {
		health        *starling.Health
		healthyBefore int
		bake, want    time.Duration
	}{
		"no check":                {want: time.Second},
		"a check":                 {health: check, want: time.Second / 2},
		"none has switched":       {healthyBefore: 2},
		"the bake fills the step": {bake: time.Hour, want: time.Hour},
	} {
		l := newLook(t, starling.Counts{}, func(a *starling.App) {
			a.Deploy.Health, a.Deploy.Port, a.Deploy.Alone, a.Deploy.Strategy.MaxUnavailable = c.health, 80, true, "1"
		})
		l.Dep.AppTime.Healthy, l.Dep.Spec.Deploy.Strategy.MinHealthyTime = c.healthyBefore, 0
		wantEqual(t, name, l.after(time.Minute).windows(switchedOf(2, 2), c.bake).WindowsMS, c.want.Milliseconds())
	}
}
