package api

import (
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

// queueSetUp bounds what a round takes beside its measurements.
const queueSetUp = 2 * time.Minute

func QueueScenario(env rig.Env) *trial.Scenario {
	var c QueueConfig
	s := trial.New("queue", "Job cycles per second: submit, lease, end; beside PostgreSQL")
	s.Params.DurationVar(&c.Duration, "duration", 10*time.Second, "`time` of each measurement")
	s.Params.IntVar(&c.Servers, "servers", 3, "servers: 1, 3 or 5, each with its own disk log, fsync on")
	s.Params.IntSliceVar(&c.Clients, "clients", []int{1, 16, 64, 512}, "`numbers` of clients")
	s.Params.IntVar(&c.Rounds, "rounds", 1, "rounds of each system, in turns; medians are reported")
	s.Params.StringSliceVar(&c.Compare, "compare", nil, "`systems` to measure beside it: postgres")
	rig.Folder(s, &c.Dir, env.Temp)
	rig.StarlingBinary(s, &c.Bin, env)
	const each = "results[clients]."
	s.Metrics = append([]trial.Metric{
		{Name: each + "cycles_per_s", Unit: "1/s", Better: trial.Higher, Help: "cycles, by the number of clients"},
		{Name: each + "postgres_cycles_per_s", Unit: "1/s", Help: "PostgreSQL's"},
		{Name: each + "cpu_ms_per_cycle", Unit: "ms", Better: trial.Lower, Help: "processor time of all servers"},
		{Name: each + "raft_entries_per_s", Unit: "1/s", Help: "Raft log entries"},
		{Name: each + "failures", Unit: "cycles", Better: trial.Lower, Help: "that a change of leader ended"},
	}, rig.Quantiles(each+"cycle_ms", "of a cycle")...)
	s.Limit = func() time.Duration {
		return time.Duration(c.Rounds) * (queueSetUp + 2*time.Duration(len(c.Clients))*(c.Duration+10*time.Second))
	}
	trial.Bind(s, &c, &c.Tell, (*QueueResult).pictures)
	return s
}

// pictures draws the speeds by the number of clients.
func (r *QueueResult) pictures() trial.Pictures {
	curves := trial.Curves{Title: "cycles by clients", X: "clients", Y: "cycles/s"}
	curves.Lines = append(curves.Lines, trial.NewLine(rig.Ours, trial.Own, 2, len(r.Results), func(i int) (float64, float64) {
		return float64(r.Results[i].Clients), r.Results[i].Cycles
	}))
	if r.Postgres != "" {
		curves.Lines = append(curves.Lines, trial.NewLine("PostgreSQL "+r.Postgres, trial.Own, 2, len(r.Results), func(i int) (float64, float64) {
			var theirs float64
			if p := r.Results[i].PostgresCycles; p != nil {
				theirs = *p
			}
			return float64(r.Results[i].Clients), theirs
		}))
	}
	out := rig.Histograms(r.latencies)
	out.Curves = []trial.Curves{curves}
	return out
}
