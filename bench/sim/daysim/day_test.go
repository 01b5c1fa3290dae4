package daysim

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/sim/capacity"
	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func day(seed uint64, deployments int, span time.Duration, workers, apps, regions int) Config {
	f := fleetmodel.Default()
	f.Seed, f.Deployments, f.Span, f.Apps, f.Regions, f.Machines = seed, deployments, span, apps, regions, 1000*regions
	return Config{Fleet: f.Completed(), Workers: workers, Load: 1}
}

// short is a morning of a small company: all that happens in a day happens in it.
func short(seed uint64) Config { return day(seed, 250, 2*time.Hour, 20, 100, 2) }

// brief is an hour of it.
func brief(seed uint64) Config { return day(seed, 60, time.Hour, 20, 40, 1) }

func run(t *testing.T, c Config) *Result {
	t.Helper()
	r, err := Run(c)
	if err != nil {
		t.Fatal(err)
	}
	r.WallS = 0
	return r
}

func TestDay(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r := run(t, short(1))
	t.Logf("%+v", r)
	if r.Succeeded+r.BuildFailed+r.Reverted+r.Late != 250 || r.Succeeded < 200 || r.BuildFailed == 0 || r.Reverted == 0 {
		t.Errorf("%d succeeded, %d builds failed, %d were reverted, %d late", r.Succeeded, r.BuildFailed, r.Reverted, r.Late)
	}
	if r.InTime < 0.98 || r.Hotfix.Count == 0 || r.Hotfix.InTime < 1 {
		t.Errorf("in time were %.3f, of %d hotfixes %.3f", r.InTime, r.Hotfix.Count, r.Hotfix.InTime)
	}
	if r.Writes < 8 || r.Writes > 50 {
		t.Errorf("%.1f commands for each deployment", r.Writes)
	}
}

// The same seed gives the same day, another one another.
func TestDayIsDeterministic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b, c := run(t, brief(7)), run(t, brief(7)), run(t, brief(8))
	if !reflect.DeepEqual(a, b) {
		t.Errorf("two days with one seed:\n%+v\n%+v", a, b)
	}
	if reflect.DeepEqual(a.Total, c.Total) {
		t.Error("another seed gives the same day")
	}
}

// With more load than the workers can build, they are what breaks first, and that is said;
// hotfixes still come through.
func TestWorkersBreakFirst(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	days, err := Loads(short(3), []float64{0.5, 3}, nil)
	if err != nil {
		t.Fatal(err)
	}
	calm, busy := days[0], days[1]
	if calm.InTime < Target || busy.InTime > 0.9 || busy.Use["workers"].Peak < 0.95 {
		t.Errorf("in time were %.3f and %.3f, with workers in use to %.2f", calm.InTime, busy.InTime, busy.Use["workers"].Peak)
	}
	if busy.LateIn["a free worker"] < busy.Late/2 || busy.Hotfix.Queued.P90 > busy.Phases["queued"].P90/2 {
		t.Errorf("late were %v; hotfixes were queued for %+v, all for %+v", busy.LateIn, busy.Hotfix.Queued, busy.Phases["queued"])
	}
	if text := BreaksFirst(days); !strings.HasPrefix(text, "at 3 times the load: most of the late waited for a free worker") {
		t.Errorf("%q", text)
	}
}

// Package capacity simplifies the leader's rules. Its times must stay near those of the real leader, with and without a queue.
func TestCapacityAgreesWithTheRealLeader(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	for _, workers := range []int{9, 30} {
		c := day(1, 150, 2*time.Hour, workers, 100, 2)
		c.Artifact = 2e9
		w := newWorld(c)
		w.begin()
		for _, f := range w.fates { // package capacity has neither, and a failed build shortens the queue
			f.broken, f.priority = false, 0
		}
		r, err := w.play()
		if err != nil {
			t.Fatal(err)
		}
		simple := capacity.OneDay(t.Context(), new(c.Simplified())).Total
		t.Logf("with %d workers, the median is %.0f s, and %.0f s in package capacity", workers, r.Total.P50, simple.P50)
		if math.Abs(simple.P50/r.Total.P50-1) > 0.15 {
			t.Error("they differ by more than 15%")
		}
	}
}

func TestDayRefusesWhatIsOutOfBounds(t *testing.T) {
	for _, spoil := range []func(*Config){
		func(c *Config) { c.Workers = -1 }, func(c *Config) { c.Workers = MaxWorkers + 1 }, func(c *Config) { c.Load = -1 },
		func(c *Config) { c.Deployments, c.BusiestHour, c.Load = fleetmodel.MaxDeployments, 10_000, 2 },
		func(c *Config) { c.Span = time.Second }, func(c *Config) { c.Regions = 99 }, func(c *Config) { c.Apps = -3 }, func(c *Config) { c.Machines = -1 },
	} {
		c := brief(1)
		spoil(&c)
		if _, err := Run(c); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
