package capacity

import (
	"context"
	"errors"
	"math"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// small is a fleet whose deployments take only their build.
func small(apps int) Description {
	f := fleetmodel.Default()
	f.Machines, f.Regions, f.Apps, f.Deployments, f.Costs = 100, 2, apps, 100, fleetmodel.Costs{}
	d := Describe(f.Completed())
	d.Slots, d.Caches, d.WaveTime = 1, 2, 0
	return d
}

func TestQueueing(t *testing.T) {
	type commit struct{ app, at, build, took int } // minutes; took 0: late
	for name, c := range map[string]struct {
		slots   float64
		queue   starling.Queue
		commits []commit
	}{
		"the oldest gets the next slot":           {1, starling.QueueEvery, []commit{{0, 0, 10, 10}, {1, 1, 5, 14}, {2, 2, 1, 14}}},
		"an app deploys one at a time":            {9, starling.QueueEvery, []commit{{0, 0, 10, 10}, {0, 1, 5, 14}, {1, 2, 1, 1}}},
		"a replaced commit ships with the next":   {9, starling.QueueLatest, []commit{{0, 0, 10, 10}, {0, 1, 5, 11}, {0, 2, 2, 10}}},
		"a replaced commit can be late":           {9, starling.QueueLatest, []commit{{0, 0, 25, 25}, {0, 1, 1, 0}, {0, 20, 10, 15}}},
		"an app's second commit goes to the back": {1, starling.QueueEvery, []commit{{0, 0, 10, 10}, {0, 1, 5, 15}, {1, 2, 1, 9}}},
		"a deadline frees the slot":               {1, starling.QueueEvery, []commit{{0, 0, 60, 0}, {1, 10, 5, 25}}},
	} {
		t.Run(name, func(t *testing.T) {
			d := small(3)
			d.Slots, d.Queue = c.slots, string(c.queue)
			var submissions []fleetmodel.Submission
			for _, x := range c.commits {
				submissions = append(submissions, fleetmodel.Submission{App: x.app, At: time.Duration(x.at) * time.Minute, Build: time.Duration(x.build) * time.Minute})
			}
			for i, got := range play(t.Context(), &d, submissions, math.MaxInt).all {
				if got.took.Round(time.Second) != time.Duration(c.commits[i].took)*time.Minute {
					t.Errorf("commit %d took %s, want %d min", i, got.took, c.commits[i].took)
				}
			}
		})
	}
}

func TestEveryDeploymentShipsOrIsLate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := small(rapid.IntRange(1, 20).Draw(t, "apps"))
		d.Seed, d.Slots = rapid.Uint64().Draw(t, "seed"), float64(rapid.IntRange(1, 5).Draw(t, "slots"))
		d.WANMbit, d.BusiestHour = float64(rapid.IntRange(1, 100).Draw(t, "link")), rapid.IntRange(5, 100).Draw(t, "busiest hour")
		d.Queue = string(rapid.SampledFrom([]starling.Queue{starling.QueueLatest, starling.QueueEvery}).Draw(t, "queue"))
		r, shipped := play(t.Context(), &d, d.Submissions(1), math.MaxInt), 0
		for _, x := range r.all {
			if x.took > 0 {
				shipped++
			}
		}
		if shipped+r.late != d.Deployments || r.free != int(d.Slots) {
			t.Errorf("%d shipped, %d are late, %d slots are free", shipped, r.late, r.free)
		}
	})
}

func ask(ctx context.Context, env rig.Env, args ...string) (*trial.Outcome, error) {
	s, err := trial.Registry{func() *trial.Scenario { return Scenario(env) }}.New("capacity")
	if err == nil {
		err = s.Params.Parse(append([]string{"--machines=3000", "--regions=4", "--artifact=2GB", "--deployments=800"}, args...))
	}
	if err != nil {
		return nil, err
	}
	return s.Measure(ctx, nil)
}

func answer(t *testing.T, args ...string) *Answer {
	t.Helper()
	out, err := ask(t.Context(), rig.Env{}, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(out.Verdict)
	a := out.Result.(*Answer)
	if a.Holds != strings.HasPrefix(out.Verdict, "It holds") {
		t.Errorf("holds is %v, but the verdict is %q", a.Holds, out.Verdict)
	}
	return a
}

func TestWhatIsNeededHolds(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	first := answer(t)
	if !first.Holds || !reflect.DeepEqual(first, answer(t)) {
		t.Fatalf("it does not hold, or a second answer differs: %+v", first.Day)
	}
	slots := first.Needs["slots"].Needed
	if a := answer(t, "--slots", trial.Number(math.Floor(slots*0.6))); a.Holds || a.GivesOut.What != "slots" || a.GivesOut.Load > 1 {
		t.Errorf("with 60%% of %v slots: %+v, %+v", slots, a.Day, a.GivesOut)
	}
}

func TestTheScarceResourceIsNamed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for want, args := range map[string][]string{
		"wan-rate": {"--wan-rate=20"}, "rate": {"--rate=5"}, "cores": {"--cores=0.005"},
		"caches": {"--caches=2", "--cache-rate=10"}, "cache-disk": {"--caches=2", "--cache-disk=100GB"},
	} {
		if a := answer(t, append(args, "--slots=100")...); a.Holds || a.GivesOut.What != want {
			t.Errorf("%v: holds %v, %+v", args, a.Holds, a.GivesOut)
		}
	}
	if a := answer(t, "--build=40m"); a.Holds || len(a.Needs) > 0 || a.BestInTime > 0.5 {
		t.Errorf("builds beyond the deadline: %+v, needs %v", a.Day, a.Needs)
	}
}

func TestTheVerdictHasEveryCause(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for args, c := range map[string]struct{ want, not string }{
		"--cache-disk=100GB --caches=2 --slots=4": {`(?s)does not hold.*need 1.3 TB of disk.*give out: build slots`, "unlimited"},
		"--cache-disk=600GB --caches=2":           {`It holds`, "disk"},
		"--build=10m":                             {`(?s)does not hold.*With unlimited resources`, "give"},
		"--apps=1":                                {`(?s)It holds.*commits are not built`, "unlimited"},
		"--deployments=50 --apps=3 --slots=50 --queue=every": {`give out: the apps`, "unlimited"},
	} {
		out, err := ask(t.Context(), rig.Env{}, strings.Fields(args)...)
		if err != nil {
			t.Fatal(err)
		}
		if !regexp.MustCompile(c.want).MatchString(out.Verdict) || strings.Contains(out.Verdict, c.not) {
			t.Errorf("%s:\n%s", args, out.Verdict)
		}
	}
}

func TestSlotsForABurst(t *testing.T) {
	d := small(100)
	d.Span, d.BuildSpread, d.Headroom, d.Queue, d.Popular, d.Deployments, d.Apps = time.Minute, 1, 0, string(starling.QueueEvery), 0, 70, 10_000
	if n, err := SlotsNeeded(t.Context(), d); err != nil || n < 10 || n > 11 { // each slot builds seven in time
		t.Errorf("%d slots, %v", n, err)
	}
	d.WANMbit = 0.1
	if n, err := SlotsNeeded(t.Context(), d); err != nil || n != 0 {
		t.Errorf("%d slots suffice behind a slow link, %v", n, err)
	}
}

func TestBadDescriptionsAreRefused(t *testing.T) {
	for _, arg := range []string{
		"--machines=3", "--regions=0", "--deployments=0", "--busiest-hour=801", "--busiest-hour=33", "--change=3GB", "--rate=NaN",
		"--slots=1.5", "--slots=-1", "--queue=some", "--app-machines=3001", "--build=-1m", "--target=1%",
	} {
		name, _, _ := strings.Cut(arg[2:], "=")
		if _, err := ask(t.Context(), rig.Env{}, arg); !starling.IsInvalid(err) || !strings.HasPrefix(err.Error(), name) {
			t.Errorf("%s: %v", arg, err)
		}
	}
}

func TestAnInterruptedSearchGivesNoAnswer(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := ask(ctx, rig.Env{}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestMeasuredCostsReplaceThoseThatAreNotGiven(t *testing.T) {
	testenv.Slow(t)
	out, err := ask(t.Context(), rig.Env{Bin: testenv.Starling(t), Temp: t.TempDir()}, "--measure", "--scan-per-gb=2.4")
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{}
	for _, x := range out.Result.(*Answer).Assumptions {
		values[x.Flag] = x.Value
	}
	unmeasured := values["overhead"] == "1s" && values["upload-per-gb"] == "12" && values["receive-per-gb"] == "7.8"
	if values["scan-per-gb"] != "2.4" || unmeasured || values["receive-per-gb"] == "0" {
		t.Errorf("assumed %v", values)
	}
}
