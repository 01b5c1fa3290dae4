package wan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/sim/swarmsim"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// WANConfig measures one deployment over emulated long links. The flags in wanScenario describe its fields.
type WANConfig struct {
	Bin, Dir, Logs                 string
	Self                           string // a program that answers AnswerCommand
	Regions, Caches                int
	Bytes, UrgentBytes             int64
	RTT, Queue, Cut                time.Duration
	Loss                           float64 // 0 to 1
	RateMbit, UplinkMbit, SlowMbit int
	Build, Update, CachesOnly, TCP bool
	Seed                           uint64
	Tell                           trial.Progress
}

// Check validates the configuration.
func (c *WANConfig) Check() error {
	const maxMbit = 10_000
	err := cmp.Or(
		trial.Between("--regions", c.Regions, 2, 10),
		trial.Between("--caches", c.Caches, 1, 10),
		trial.Between("--rtt", c.RTT, 2*time.Millisecond, time.Second),
		trial.Between("--queue", c.Queue, 2*time.Millisecond, time.Second),
		trial.Between("--rate", c.RateMbit, 1, maxMbit),
		trial.Between("--uplink", c.UplinkMbit, 0, maxMbit),
	)
	switch {
	case err != nil:
		return err
	case c.Bytes < 1e6 || c.Bytes > 16e9:
		return starling.Invalidf("--bytes", "%d is not between 1MB and 16GB", c.Bytes)
	case c.UrgentBytes < 0 || c.UrgentBytes > c.Bytes/20:
		return starling.Invalidf("--urgent", "%d is not between 0 and 5%% of --bytes", c.UrgentBytes)
	case c.UrgentBytes > 0 && c.CachesOnly:
		return starling.Invalidf("--urgent", "needs the machines that --caches-only throttles")
	case c.Update && (!c.Build || c.CachesOnly):
		return starling.Invalidf("--update", "needs --build, and the machines that --caches-only throttles")
	case c.Cut < 0:
		return starling.Invalidf("--cut", "%s is negative", c.Cut)
	case c.Loss < 0 || c.Loss > 0.1:
		return starling.Invalidf("--loss", "%g%% is not between 0%% and 10%%", 100*c.Loss)
	case c.SlowMbit < 0 || c.SlowMbit > c.RateMbit:
		return starling.Invalidf("--slow-path", "%d is not between 0 and --rate", c.SlowMbit)
	}
	return rig.MakeAbsolute(&c.Bin, &c.Dir)
}

func (c *WANConfig) link(from, to int) lab.Link {
	l := lab.Link{Delay: c.RTT / 2, Loss: c.Loss, Mbit: float64(c.RateMbit)}
	if c.SlowMbit > 0 && min(from, to) == 0 && max(from, to) == c.Regions-1 {
		l.Mbit = float64(c.SlowMbit)
	}
	return l
}

// wanRun is the state of one run.
type wanRun struct {
	*WANConfig
	net    *lab.WAN
	world  *rig.Cluster
	api    *client.Client // of the home
	caches [][]string     // by region, the URLs of their metrics
}

// Run runs the benchmark. The process must have been isolated by lab.Isolate.
func (c *WANConfig) Run(ctx context.Context) (res *WANResult, err error) {
	r := &wanRun{WANConfig: c}
	r.net, err = lab.NewWAN(lab.WANConfig{
		Hosts: c.Regions, Link: c.link, UplinkMbit: map[int]float64{0: float64(c.UplinkMbit)}, Queue: c.Queue, Seed: c.Seed,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.net.Close()) }()
	if r.world, err = r.plan().New(); err != nil {
		return nil, err
	}
	r.world.OnClose(r.copyLogs)
	defer func() { err = errors.Join(err, r.world.Close()) }()
	if err := r.start(); err != nil {
		return nil, err
	}
	res = &WANResult{}
	if c.TCP { // while the regions elect their leaders
		if res.TCP, err = r.measureTCP(ctx); err != nil {
			return nil, fmt.Errorf("TCP with BBR, which --tcp=false skips: %w", err)
		}
	}
	c.Tell.Tell("starting the regions", 0, 0, "")
	clients, err := r.world.Ready(ctx)
	if err != nil {
		return nil, err
	}
	r.api = clients[rig.RegionName(0)]
	return res, r.measure(ctx, res)
}

// plan puts all processes of a region on that region's host.
func (r *wanRun) plan() rig.Plan {
	size := devcluster.Size{Regions: r.Regions, Servers: 1, Caches: r.Caches, Workers: 1, Machines: r.Regions}
	var services []lab.Host
	for _, h := range r.net.Hosts() {
		services = append(services, slices.Repeat([]lab.Host{h}, size.Servers+size.Caches+size.Workers)...)
	}
	return rig.Plan{Bin: r.Bin, Dir: r.Dir, Size: size, Hosts: append(services, r.net.Hosts()...)}
}

func (r *wanRun) start() error {
	for i, p := range r.world.WithRole(starling.RoleWorker) {
		if i > 0 || !r.Build { // only the home builds
			r.world.Forget(p)
		}
	}
	r.caches = make([][]string, r.Regions)
	for i, p := range r.world.WithRole(starling.RoleCache) {
		region, addr := i/r.Caches, fmt.Sprintf("127.0.0.1:%d", 9000+i)
		p.ExtraConfig = fmt.Sprintf("metrics {\n  listen = %q\n}\n", addr)
		r.caches[region] = append(r.caches[region], "http://"+addr+"/metrics")
	}
	if r.CachesOnly {
		for _, p := range r.world.WithRole(starling.RoleMachine) {
			p.ExtraConfig = "limits {\n  download = \"8Mbit\"\n}\n"
		}
	}
	if err := r.world.Configure(); err != nil {
		return err
	}
	return r.world.World.Start() // Cluster.Start would wait for the leaders
}

func (r *wanRun) measure(ctx context.Context, res *WANResult) error {
	r.Tell.Tell("preparing the artifact", 0, 0, "")
	prepare := r.preparePush
	if r.Build {
		prepare = r.prepareCommit
	}
	submission, err := prepare(ctx)
	if err != nil {
		return err
	}
	t := &wanTransfer{wanRun: r}
	if r.UrgentBytes > 0 {
		if t.urgent, err = r.prepareUrgent(ctx); err != nil {
			return err
		}
	}
	if err := t.run(ctx, submission); err != nil {
		return err
	}
	if err := t.summarize(res); err != nil {
		return err
	}
	if !r.Build && r.Cut == 0 && r.Loss <= swarmsim.MaxLoss { // what the simulator models
		res.Simulated, err = r.predict(ctx, res.Goodput)
	}
	if err != nil || r.CachesOnly {
		return err
	}
	if err := r.verify(ctx); err != nil || !r.Update {
		return err
	}
	res.Update, err = r.measureUpdate(ctx)
	return err
}

func (r *wanRun) copyLogs() error {
	if r.Logs == "" {
		return nil
	}
	errs := []error{os.MkdirAll(r.Logs, 0o755)}
	for _, p := range r.world.Procs {
		log, err := os.ReadFile(p.Log)
		errs = append(errs, err, os.WriteFile(filepath.Join(r.Logs, p.Name+".log"), log, 0o644))
	}
	return errors.Join(errs...)
}

func Scenario(env rig.Env) *trial.Scenario {
	c := WANConfig{Self: env.Self}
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
	trial.PercentVar(p, &c.Loss, "loss", 0.001, "`share` of packets lost at random, in each direction")
	p.IntVar(&c.RateMbit, "rate", 300, "`Mbit/s` between any two regions, in each direction")
	p.DurationVar(&c.Queue, "queue", 50*time.Millisecond, "the longest `time` that a packet waits for a link")
	p.IntVar(&c.UplinkMbit, "uplink", 0, "`Mbit/s` that the home can send to all regions together; 0: no limit")
	p.IntVar(&c.SlowMbit, "slow-path", 0, "`Mbit/s` between the home and the last region; 0: as --rate")
	p.DurationVar(&c.Cut, "cut", 0, "disconnect the last region for this `time` during replication")
	p.BoolVar(&c.Build, "build", false, "build a commit into programs and random data, and run it with a health check, instead of pushing random data")
	p.BoolVar(&c.Update, "update", false, "with --build, then deploy one changed line; needs openssl, and six times --bytes of disk")
	trial.BytesVar(p, &c.UrgentBytes, "urgent", 0, "also time an urgent deployment of this size, alone and beside the transfer")
	p.BoolVar(&c.CachesOnly, "caches-only", false, "throttle the machines and stop once all caches hold the artifact, which leaves the CPU to replication")
	p.BoolVar(&c.TCP, "tcp", true, "first measure one TCP stream with BBR from the home to the second region")
	p.Uint64Var(&c.Seed, "seed", 1, "of packet loss and pushed content")
	p.StringVar(&c.Logs, "logs", "", "copy the processes' logs to this `folder` at the end")
	trial.Place(p, "logs")
	trial.Optional(p, "update")
	limit := p.Duration("duration", 40*time.Minute, "give up after this `time`")
	s.Limit = func() time.Duration { return *limit }
	rig.Folder(s, &c.Dir, env.Temp)
	rig.StarlingBinary(s, &c.Bin, env)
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
		{Name: "update.healthy_s", Unit: "s", Better: trial.Lower, Help: "the same for the changed line"},
		{Name: "urgent.ratio", Unit: "× alone", Better: trial.Lower, Help: "median time of an urgent deployment beside the transfer"},
	}
	trial.Bind(s, &c, &c.Tell, func(res *WANResult) trial.Pictures {
		return trial.Pictures{Curves: []trial.Curves{{Title: "stored by each region's caches", X: "s", Y: "MB", Lines: res.lines}}}
	})
	return s
}
