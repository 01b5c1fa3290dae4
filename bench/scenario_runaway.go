package bench

import (
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
)

func runawayScenario(env Env) *trial.Scenario {
	var c RunawayConfig
	s := trial.New("runaway", "What one runaway script costs other callers, with rate limits and without")
	s.Params.IntVar(&c.Load, "load", 10, "of the others, in times the usual: 50 reads a second and 495 submissions an hour")
	s.Params.IntVar(&c.Loops, "loops", 64, "requests that the script has under way")
	s.Params.DurationVar(&c.Phase, "phase", 10*time.Second, "length of each phase but that of the script's burst")
	starlingBinary(s, &c.Bin, env)
	for _, p := range []struct{ name, when string }{
		{"on_quiet", "with limits, no script"}, {"on_burst", "with limits, as the script begins"}, {"on_runaway", "with limits, as it goes on"},
		{"off_quiet", "without limits, no script"}, {"off_runaway", "without limits, beside the script"},
	} {
		s.Metrics = slices.Concat(s.Metrics, quantiles(p.name+".read_ms", "others' reads "+p.when), quantiles(p.name+".submit_ms", "others' submissions "+p.when))
		s.Metrics = append(s.Metrics, trial.Metric{Name: p.name + ".script_per_s", Unit: "1/s", Help: "requests of the script that were served " + p.when})
	}
	s.Check = c.Check
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		c.Tell = tell
		res, err := c.Run(ctx)
		if err != nil {
			return nil, err
		}
		return &trial.Outcome{Result: res}, nil
	}
	return s
}
