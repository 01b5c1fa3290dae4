package bench

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func wanScenario(env Env) *trial.Scenario {
	c := WANConfig{Self: env.Self}
	var loss string
	s := trial.New("wan", "One deployment to distant regions, beside one TCP stream with BBR")
	s.About = `Runs real processes, one network namespace per region, joined by emulated links with delay, loss,
a rate and a drop-tail queue. The first region is the home. Sustained rates cover 20% to 90% of a
transfer. Fails if the deployment does, or if a machine's files differ from the source.
Needs root, iproute2 and /dev/net/tun; --build also needs git and bubblewrap.`
	s.Hosts = trial.HostsNeeded
	p := s.Params
	trial.BytesVar(p, &c.Bytes, "bytes", 500_000_000, "of the artifact")
	p.IntVar(&c.Regions, "regions", 2, "regions, each with one server and one machine")
	p.IntVar(&c.Caches, "caches", 1, "caches in each region")
	p.DurationVar(&c.RTT, "rtt", 160*time.Millisecond, "round-trip `time` between any two regions")
	p.StringVar(&loss, "loss", "0.1%", "`share` of packets lost at random, in each direction")
	p.IntVar(&c.RateMbit, "rate", 300, "`Mbit/s` between any two regions, in each direction")
	p.DurationVar(&c.Queue, "queue", 50*time.Millisecond, "the longest `time` that a packet waits for a link")
	p.IntVar(&c.UplinkMbit, "uplink", 0, "`Mbit/s` that the home can send to all regions together; 0: no limit")
	p.IntVar(&c.SlowMbit, "slow-path", 0, "`Mbit/s` between the home and the last region; 0: as --rate")
	p.DurationVar(&c.Cut, "cut", 0, "disconnect the last region for this `time` during replication")
	p.BoolVar(&c.Build, "build", false, "build a commit into programs and random data, and run it with a health check, instead of pushing random data")
	trial.BytesVar(p, &c.UrgentBytes, "urgent", 0, "also time an urgent deployment of this size, alone and beside the transfer")
	p.BoolVar(&c.CachesOnly, "caches-only", false, "throttle the machines and stop once all caches hold the artifact, which leaves the CPU to replication")
	p.BoolVar(&c.TCP, "tcp", true, "first measure one TCP stream with BBR from the home to the second region")
	p.Uint64Var(&c.Seed, "seed", 1, "of packet loss and pushed content")
	p.StringVar(&c.Logs, "logs", "", "copy the processes' logs to this `folder` at the end")
	trial.Place(p, "logs")
	limit := p.Duration("duration", 40*time.Minute, "give up after this `time`")
	s.Limit = func() time.Duration { return *limit }
	folder(s, &c.Dir, env.Temp)
	starlingBinary(s, &c.Bin, env)
	s.Metrics = []trial.Metric{
		{Name: "sustained_mbit", Unit: "Mbit/s", Better: trial.Higher, Help: "artifact bytes stored by the slowest region, from 20% to 90%"},
		{Name: "overall_mbit", Unit: "Mbit/s", Better: trial.Higher, Help: "from the submission, or the build's first upload, until the last region holds everything"},
		{Name: "tcp.sustained_mbit", Unit: "Mbit/s", Help: "one TCP stream with BBR, from 20% to 90%"},
		{Name: "tcp.overall_mbit", Unit: "Mbit/s", Help: "the same stream, from connecting to the last byte"},
		{Name: "tcp_ratio", Unit: "× TCP", Better: trial.Higher, Help: "of the sustained rates"},
		{Name: "simulated.sustained_mbit", Unit: "Mbit/s", Exact: true, Help: "the simulator's prediction; not with --build or --cut"},
		{Name: "simulated.overall_mbit", Unit: "Mbit/s", Exact: true, Help: "likewise"},
		{Name: "home_copies", Unit: "copies", Better: trial.Lower, Help: "of the stored artifact that left the home, with packet headers"},
		{Name: "cache_rss_mb", Unit: "MB", Better: trial.Lower, Help: "peak resident memory of the largest cache"},
		{Name: "healthy_s", Unit: "s", Better: trial.Lower, Help: "from the build's end, or the submission, until all machines are healthy"},
		{Name: "urgent.ratio", Unit: "× alone", Better: trial.Lower, Help: "median time of an urgent deployment beside the transfer"},
	}
	s.Check = func() (err error) {
		if c.Loss, err = starling.ParsePercent(loss); err != nil {
			return starling.Invalidf("--loss", "%s", err)
		}
		return c.Check()
	}
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		c.Tell = tell
		res, err := c.Run(ctx)
		if err != nil {
			return nil, err
		}
		return &trial.Outcome{Result: res, Pictures: trial.Pictures{Curves: []trial.Curves{
			{Title: "stored by each region's caches", X: "s", Y: "MB", Lines: res.lines},
		}}}, nil
	}
	return s
}
