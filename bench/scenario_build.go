package bench

import (
	"context"

	"github.com/starlingdeploy/starling/bench/trial"
)

func buildScenario(env Env) *trial.Scenario {
	var c BuildConfig
	s := trial.New("build", "A build on a worker that never saw the app, beside one that did")
	s.Params.StringVar(&c.Source, "source", "examples/hello", "the `folder` with the app's files")
	s.Params.StringVar(&c.Command, "command", "./build.sh", "that builds it, for sh")
	s.Params.StringVar(&c.Output, "output", "out", "what of the checkout is the artifact")
	s.Params.BoolVar(&c.Network, "network", false, "the command may use the network")
	trial.BytesVar(s.Params, &c.Bytes, "bytes", 0, "of random data that the repository has beside the files; the demo's has 48 MiB")
	s.Params.IntVar(&c.Rounds, "rounds", 3, "builds of each kind, in turns")
	starlingBinary(s, &c.Bin, env)
	folder(s, &c.Dir, env.Temp)
	s.Metrics = []trial.Metric{
		{Name: "new_to_warm", Unit: "×", Better: trial.Lower, Help: "new_s ÷ warm_s"},
		{Name: "new_s", Unit: "s", Better: trial.Lower, Help: "from lease to artifact on a worker with an empty disk, median"},
		{Name: "warm_s", Unit: "s", Better: trial.Lower, Help: "the same on the worker that built the commit before"},
		{Name: "cold_s", Unit: "s", Help: "the app's first build, without any cache"},
		{Name: "restore_s", Unit: "s", Better: trial.Lower, Help: "of new_s, to lay out the cache while the repository is fetched, median"},
		{Name: "cache_mb", Unit: "MB", Help: "that were laid out last"},
	}
	s.Check = c.Check
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		c.Tell = tell
		res, err := c.Run(ctx)
		return &trial.Outcome{Result: res}, err
	}
	return s
}
