package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/sim/trafficsim"
	"github.com/starlingdeploy/starling/bench/trial"
)

func TrafficScenario(rig.Env) *trial.Scenario {
	const maxRollouts = 100_000
	var n int
	var seed uint64
	s := trial.New("traffic", "Simulated rollouts: how often traffic analysis decides correctly")
	s.About = `Merging and decisions are the production code. Requests, machines and the delays of reports
are simulated; internal/rollout/traffic/README.md lists the assumptions. The same seed gives the same result.`
	s.Params.IntVar(&n, "rollouts", 2000, "rollouts of each case")
	s.Params.Uint64Var(&seed, "seed", 1, "of the first rollout")
	s.Limit = func() time.Duration { return time.Minute + time.Duration(n)*5*time.Second }
	for _, c := range trafficsim.Cases() {
		s.Metrics = append(s.Metrics, trial.Metric{Name: string(c) + ".correct", Unit: "share", Better: trial.Higher, Exact: true, Help: "of rollouts that ended as they should"})
	}
	s.Check = func() error { return trial.Between("rollouts", n, 1, maxRollouts) }
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		results := map[trafficsim.Case]trafficsim.Result{}
		out := &trial.Outcome{Result: results}
		for i, c := range trafficsim.Cases() {
			tell.Tell("simulating", float64(i), float64(len(trafficsim.Cases())), "cases")
			r, err := trafficsim.Run(ctx, c, n, seed)
			if err != nil {
				return nil, err
			}
			if results[c] = r; r.Correct < c.Target() {
				out.Notes = append(out.Notes, fmt.Sprintf("%s misses its target: %.2f%% correct, want %.0f%%", c, 100*r.Correct, 100*c.Target()))
			}
		}
		return out, nil
	}
	return s
}
