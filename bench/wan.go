package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/lab"
	"github.com/starlingdeploy/starling/bench/sim"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/world"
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
	Build, CachesOnly, TCP         bool
	Seed                           uint64
	Tell                           trial.Progress
}

// Check validates the configuration.
func (c *WANConfig) Check() error {
	const maxMbit = 10_000
	switch {
	case c.Regions < 2 || c.Regions > 10:
		return starling.Invalidf("--regions", "%d is not between 2 and 10", c.Regions)
	case c.Caches < 1 || c.Caches > 10:
		return starling.Invalidf("--caches", "%d is not between 1 and 10", c.Caches)
	case c.Bytes < 1e6 || c.Bytes > 16e9:
		return starling.Invalidf("--bytes", "%d is not between 1MB and 16GB", c.Bytes)
	case c.UrgentBytes < 0 || c.UrgentBytes > c.Bytes/20:
		return starling.Invalidf("--urgent", "%d is not between 0 and 5%% of --bytes", c.UrgentBytes)
	case c.UrgentBytes > 0 && c.CachesOnly:
		return starling.Invalidf("--urgent", "needs the machines that --caches-only throttles")
	case c.RTT < 2*time.Millisecond || c.RTT > time.Second:
		return starling.Invalidf("--rtt", "%s is not between 2ms and 1s", c.RTT)
	case c.Queue < 2*time.Millisecond || c.Queue > time.Second:
		return starling.Invalidf("--queue", "%s is not between 2ms and 1s", c.Queue)
	case c.Cut < 0:
		return starling.Invalidf("--cut", "%s is negative", c.Cut)
	case c.Loss < 0 || c.Loss > 0.1:
		return starling.Invalidf("--loss", "%g%% is not between 0%% and 10%%", 100*c.Loss)
	case c.RateMbit < 1 || c.RateMbit > maxMbit:
		return starling.Invalidf("--rate", "%d is not between 1 and %d", c.RateMbit, maxMbit)
	case c.UplinkMbit < 0 || c.UplinkMbit > maxMbit:
		return starling.Invalidf("--uplink", "%d is not between 0 and %d", c.UplinkMbit, maxMbit)
	case c.SlowMbit < 0 || c.SlowMbit > c.RateMbit:
		return starling.Invalidf("--slow-path", "%d is not between 0 and --rate", c.SlowMbit)
	}
	return nil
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
	world  *world.World
	api    *client.Client // of the home
	caches [][]cacheGauge // by region
}

// Run runs the benchmark. The process must have been isolated by lab.Isolate.
func (c *WANConfig) Run(ctx context.Context) (res *WANResult, err error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	r := &wanRun{WANConfig: c}
	r.net, err = lab.NewWAN(lab.WANConfig{
		Hosts: c.Regions, Link: c.link, UplinkMbit: map[int]float64{0: float64(c.UplinkMbit)}, Queue: c.Queue, Seed: c.Seed,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.net.Close()) }()
	dir, err := os.MkdirTemp(c.Dir, "starling-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if r.world, err = r.newWorld(dir); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.world.Close(), r.copyLogs()) }()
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
	r.api = clients[regionName(0)]
	return res, r.measure(ctx, res)
}

// regionName is the name that package world gives a region; 0 is the home.
func regionName(i int) string { return fmt.Sprintf("r%d", i+1) }

// newWorld puts all processes of a region on that region's host.
func (r *wanRun) newWorld(dir string) (*world.World, error) {
	bin, errBin := filepath.Abs(r.Bin)
	dir, errDir := filepath.Abs(dir)
	if err := errors.Join(errBin, errDir); err != nil {
		return nil, err
	}
	size := world.Size{Regions: r.Regions, Servers: 1, Caches: r.Caches, Workers: 1, Machines: r.Regions}
	var services, machines []world.Host
	for _, h := range r.net.Hosts() {
		host := world.Host{IP: h.IP, Prefix: h.Prefix(), Dial: h.Dial}
		services = append(services, slices.Repeat([]world.Host{host}, size.Servers+size.Caches+size.Workers)...)
		machines = append(machines, host)
	}
	return world.New(bin, dir, size, append(services, machines...)...)
}

func (r *wanRun) start() error {
	for i, p := range r.world.WithRole(starling.RoleWorker) {
		if i > 0 || !r.Build { // only the home builds
			r.world.Forget(p)
		}
	}
	r.caches = make([][]cacheGauge, r.Regions)
	for i, p := range r.world.WithRole(starling.RoleCache) {
		region, addr := i/r.Caches, fmt.Sprintf("127.0.0.1:%d", 9000+i)
		p.ExtraConfig = fmt.Sprintf("metrics {\n  listen = %q\n}\n", addr)
		r.caches[region] = append(r.caches[region], newCacheGauge(r.net.Hosts()[region], addr))
	}
	if r.CachesOnly {
		for _, p := range r.world.WithRole(starling.RoleMachine) {
			p.ExtraConfig = "limits {\n  download = \"8Mbit\"\n}\n"
		}
	}
	if err := r.world.Configure(); err != nil {
		return err
	}
	return r.world.Start()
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
	if !r.Build && r.Cut == 0 && r.Loss <= sim.MaxLoss { // what the simulator models
		res.Simulated, err = r.predict(ctx, res.Goodput)
	}
	if err != nil || r.CachesOnly {
		return err
	}
	return r.verify(ctx)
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
