package sim

import (
	"runtime"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/sim/swarmsim"
	"github.com/starlingdeploy/starling/bench/trial"
)

func Scenario(rig.Env) *trial.Scenario {
	c := SimConfig{Faults: swarmsim.Faults{SlowFactor: 0.1}}
	var broken float64
	s := trial.New("sim", "One artifact to very many machines, simulated")
	s.About = `Regions whose caches are filled from the home and from each other, cells of machines that
are fed by their region's caches. The brains and the placement are the real ones; the clock and
the links are not. All but wall_s, cpu_s and rss_mb is the same for the same parameters and seed.

10 GB to 100,000 machines of ten regions takes many minutes of two cores; --sample 1 an eighth:
  starling-bench sim --bytes 10GB --machines 100000 --regions 10 --duration 1h`
	p := s.Params
	trial.BytesVar(p, &c.Bytes, "bytes", 500_000_000, "of the artifact")
	p.IntVar(&c.Machines, "machines", 1500, "machines of all regions")
	p.IntVar(&c.Regions, "regions", 1, "regions; the first is the home")
	p.IntVar(&c.CellSize, "cell-size", simDefaultCell, "machines in a cell, at most")
	p.IntVar(&c.Caches, "caches", simDefaultCache, "caches in each region")
	p.IntVar(&c.RateMbit, "rate", simDefaultMbit, "`Mbit/s` of each machine's link")
	p.IntVar(&c.CacheMbit, "cache-rate", 0, "`Mbit/s` of each cache's link; 0: ten times a machine's")
	p.IntVar(&c.WANMbit, "wan-rate", 0, "`Mbit/s` of each region's link to the others; 0: twice a machine's")
	p.DurationVar(&c.WANLatency, "wan-latency", 80*time.Millisecond, "one way, of the farthest region; the nearest has a quarter")
	trial.PercentVar(p, &c.WANLoss, "wan-loss", 0, "`share` of packets lost between regions")
	p.IntVar(&c.UplinkMbit, "uplink", 0, "`Mbit/s` that the home can send to all regions together; 0: no limit")
	p.Float64Var(&c.CPUPerGB, "cpu-per-gb", 0, "CPU `seconds` to receive a GB and send it on, as the swarm scenario measures; 0: no CPU limit")
	p.IntVar(&c.Cores, "cores", 1, "cores of each machine's agent, with --cpu-per-gb")
	p.IntVar(&c.CacheCores, "cache-cores", 8, "cores of each cache, with --cpu-per-gb")
	p.IntVar(&c.RackSize, "rack-size", 40, "machines in a rack")
	p.IntVar(&c.RackMbit, "rack-rate", 0, "`Mbit/s` of a rack's link; 0: no bottleneck")
	trial.PercentVar(p, &c.Faults.Slow, "slow", 0, "`share` of machines with a tenth of the rate")
	trial.PercentVar(p, &c.Faults.Vanish, "dying", 0, "`share` of machines that die in the middle")
	trial.PercentVar(p, &broken, "broken", 0, "`share` of machines that stay connected: half never store or send a chunk, half stop sending in the middle")
	trial.BytesVar(p, &c.ChunkBytes, "chunk", 0, "mean of the chunks; 0: 1 MiB, up to 6 where there are very many")
	p.IntVar(&c.Sample, "sample", 0, "simulate so many cells of each region only, for a quick look; 0: all")
	p.BoolVar(&c.SlowestRegion, "slowest-region", false, "simulate machines only in the region whose caches are filled last")
	p.BoolVar(&c.Together, "together", false, "simulate cells of a region in one world: slower by far, and hardly different")
	p.BoolVar(&c.Startup, "startup", false, "include the delivery of the goal and the manifest, and handshakes")
	p.IntVar(&c.Rollout.Waves, "waves", 0, "waves after the transfer, for healthy_s; 0: none")
	p.DurationVar(&c.Rollout.Unpack, "unpack", 0, "`time` that a machine needs to stage the release, with --waves")
	p.DurationVar(&c.Rollout.Health, "wave-health", time.Second, "`time` from a machine's switch until it is healthy, with --waves")
	p.DurationVar(&c.Rollout.Report, "wave-report", 300*time.Millisecond, "`time` for a wave's goal and reports within a region, with --waves")
	p.IntVar(&c.Parallelism, "parallel", runtime.GOMAXPROCS(0), "worlds simulated at once")
	p.Uint64Var(&c.Seed, "seed", 1, "of all randomness")
	trial.Place(p, "parallel") // changes no result
	trial.Optional(p, "wan-loss", "uplink", "cpu-per-gb", "cores", "cache-cores", "slowest-region",
		"startup", "waves", "unpack", "wave-health", "wave-report", "broken")
	s.Metrics = []trial.Metric{
		{Name: "last_s", Unit: "s", Better: trial.Lower, Exact: true, Help: "until the last sound machine holds every byte"},
		{Name: "healthy_s", Unit: "s", Better: trial.Lower, Exact: true, Help: "until the last wave has ended, with --waves"},
		{Name: "median_s", Unit: "s", Better: trial.Lower, Exact: true, Help: "until half of the sound machines do"},
		{Name: "bound_s", Unit: "s", Exact: true, Help: "the least possible"},
		{Name: "last_over_bound", Unit: "× bound", Better: trial.Lower, Exact: true, Help: "of the worst region"},
		{Name: "slow_last_s", Unit: "s", Better: trial.Lower, Exact: true, Help: "until the last slow machine does"},
		{Name: "wan_copies", Unit: "copies", Better: trial.Lower, Exact: true, Help: "of the artifact that crossed to a region, at most"},
		{Name: "home_copies", Unit: "copies", Better: trial.Lower, Exact: true, Help: "that left the home for other regions"},
		{Name: "cache_copies", Unit: "copies", Better: trial.Lower, Exact: true, Help: "that left a region's caches, per cell, at most"},
		{Name: "unfinished", Unit: "machines", Better: trial.Lower, Exact: true, Help: "that could finish and did not"},
		{Name: "steps", Unit: "steps", Exact: true, Help: "of all brains"},
		{Name: "wall_s", Unit: "s", Better: trial.Lower, Help: "that the simulation took"},
		{Name: "cpu_s", Unit: "CPU s", Better: trial.Lower, Help: "that the simulation took"},
		{Name: "rss_mb", Unit: "MB", Better: trial.Lower, Help: "memory, at most"},
	}
	trial.Bind(s, &c, &c.Tell, (*SimResult).pictures)
	s.Check = func() error {
		c.Faults.Stall, c.Faults.Freeze = broken/2, broken/2
		return c.Check()
	}
	return s
}
