package capacity

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

// Scenario returns the scenario "capacity".
func Scenario(env rig.Env) *trial.Scenario {
	var described Description
	s := trial.New("capacity", "Will it hold my fleet? Times, needs and limits, from a description")
	s.About = `Simulates days of deployments, and prints how long they take, what they need, and what gives out first
as the load grows. Every assumption is a flag. The same flags give the same answer, except with --measure.

  starling-bench capacity --machines 3000 --regions 4 --artifact 2GB --deployments 800 --html fleet.html

A description can also be a file, such as bench/scenarios/mission.hcl: starling-bench run FILE.hcl`
	described.flags(s.Params)
	measure := s.Params.Bool("measure", false, "take --overhead and the costs per GB from a short run on this computer, unless they are given")
	rig.StarlingBinary(s, &env.Bin, env)
	rig.Folder(s, &env.Temp, env.Temp)
	s.Metrics = []trial.Metric{
		{Name: "in_time", Unit: "share", Better: trial.Higher, Help: "of the deployments that end within the deadline"},
		{Name: "total_s.p50", Unit: "s", Better: trial.Lower, Help: "from the commit until all of the app's machines are healthy"},
		{Name: "total_s.p95", Unit: "s", Better: trial.Lower, Help: "the same at the 95th percentile"},
		{Name: "needs.slots.needed", Unit: "slots", Better: trial.Lower, Help: "build slots that are needed"},
		{Name: "needs.caches.needed", Unit: "caches", Better: trial.Lower, Help: "that each region needs"},
		{Name: "gives_out_first.load", Unit: "times", Better: trial.Higher, Help: "the load at which the target is first missed"},
	}
	completed := func() Description {
		d := described
		d.Fleet = d.Completed()
		return d
	}
	s.Check = func() error {
		d := completed()
		return d.check()
	}
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		d := completed()
		if *measure {
			costs, err := measureCosts(ctx, env, tell)
			if err != nil {
				return nil, fmt.Errorf("measure this computer's costs: %w", err)
			}
			given := func(flag string) bool { return s.Params.Changed(flag) || !trial.IsDefault(s.Params.Lookup(flag)) }
			setUnless(given("overhead"), &d.Overhead, costs.Overhead)
			setUnless(given("scan-per-gb"), &d.ScanPerGB, costs.ScanPerGB)
			setUnless(given("upload-per-gb"), &d.UploadPerGB, costs.UploadPerGB)
			setUnless(given("receive-per-gb"), &d.ReceivePerGB, costs.ReceivePerGB)
		}
		a, err := Ask(ctx, &d, tell)
		if err != nil {
			return nil, err
		}
		a.Assumptions = assumptions(&d)
		return a.outcome(&d), nil
	}
	return s
}

func setUnless[T any](given bool, field *T, measured T) {
	if !given {
		*field = measured
	}
}
