package api

import (
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

func SubmitScenario(env rig.Env) *trial.Scenario {
	c := SubmitConfig{Pause: 50 * time.Millisecond}
	s := trial.New("submit", "Time to an acknowledged submission")
	s.Params.IntVar(&c.Servers, "servers", 3, "servers: 1, 3 or 5, each a process, fsync on")
	s.Params.IntVar(&c.Count, "count", 100, "submissions, one after the other")
	rig.StarlingBinary(s, &c.Bin, env)
	s.Metrics = append(rig.Quantiles("ack_ms", "from a submission to the leader's answer"),
		rig.Quantiles("ack_follower_ms", "the same by way of a follower")...)
	s.Metrics = append(s.Metrics, trial.Metric{Name: "idle_rss_mb.*", Unit: "MB", Better: trial.Lower, Help: "of the largest process of a role, idle"})
	trial.Bind(s, &c, &c.Tell, func(r *SubmitResult) trial.Pictures { return rig.Histograms(r.latencies) })
	return s
}
