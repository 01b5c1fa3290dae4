package load

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/load/serving"
	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The serving apps of --serving-share.
const (
	visitorsPerSecond = 2
	maxStartSeconds   = 15
)

// visits counts the requests to serving apps. Unlike --serving, it does not tell which failures a fault or a bad release explains.
type visits struct {
	Requests int `json:"requests,omitempty"`
	Failed   int `json:"requests_failed,omitempty"`
}

// planServingApps gives a share of the apps the settings of starling init. None is in the monorepo, whose pushes would wait for their waves.
func (l *local) planServingApps(ctx context.Context) (err error) {
	for i, count := 0, 0; i < len(l.plans); i++ {
		a := &l.plans[i]
		if a.monorepo || float64(count) >= l.cfg.servingShare*float64(i+1) {
			continue
		}
		if a.serves, err = serving.InitSettings(ctx, l.cfg.bin, filepath.Join(l.world.Dir, "apps", a.name), count); err != nil {
			return fmt.Errorf("starling init for %s: %w", a.name, err)
		}
		a.program = true
		count++
	}
	return nil
}

func (r *record) servingScript() (string, error) {
	release := testapp.Release{App: r.app.name, Version: int(r.version), StartTime: time.Duration(r.version%maxStartSeconds) * time.Second, Unobserved: true}
	if r.kind == stepBad {
		release.Defect = testapp.Exits
	}
	return release.Script()
}

// visit sends requests to the serving apps until ctx ends.
func (l *local) visit(ctx context.Context, sum *visits) error {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	for _, a := range l.plans {
		if a.serves == nil {
			continue
		}
		g.Go(func() error {
			return serving.Visit(ctx, l.world.APIs[a.home], a.name, visitorsPerSecond, func(failed bool) {
				mu.Lock()
				defer mu.Unlock()
				if sum.Requests++; failed {
					sum.Failed++
				}
			})
		})
	}
	return g.Wait()
}

// checkWatches marks the releases that a watch has rolled back so far. They have not shipped.
func (l *local) checkWatches(ctx context.Context, records []*record) error {
	for _, r := range records {
		if r.app.serves == nil || !r.succeeded() {
			continue
		}
		d, err := l.api(r.app).Deployment(ctx, r.deployment.ID)
		if err != nil {
			return err
		}
		if d.RevertedBy != "" {
			r.reverted, r.problem = true, "its watch has rolled it back with "+d.RevertedBy
		}
	}
	return nil
}

func servingOnlyFlags() []string {
	return []string{"churn", "request-rate", "start-time", "balancer-delay", "crash-interval", "election-interval", "min-requests", "min-shipped"}
}

func (c *config) servingFlags(p *pflag.FlagSet) {
	p.BoolVar(&c.serves, "serving", false, "run HTTP apps with the settings of starling init, and judge by what their visitors get")
	p.StringVar(&c.churn, "churn", "0%", "with --serving: `percentage` of machines that are rebooting, absent or drained; others join")
	p.IntVar(&c.serving.RequestRate, "request-rate", 30, "with --serving: requests per second for each app; 10 at most for one that stops first")
	p.DurationVar(&c.serving.StartTime, "start-time", 15*time.Second, "with --serving: the longest `time` that a release needs to start")
	p.DurationVar(&c.serving.BalancerDelay, "balancer-delay", 5*time.Second, "with --serving: `time` until the balancer follows a change of the endpoints")
	p.DurationVar(&c.serving.CrashInterval, "crash-interval", time.Hour, "with --serving: mean `time` between crashes of each process; 0: none")
	p.DurationVar(&c.serving.ElectionInterval, "election-interval", 0, "with --serving: run three servers in each region, and kill a leader after this mean `time`; 0: one server")
	p.IntVar(&c.serving.MinRequests, "min-requests", 0, "with --serving: fail if visitors sent fewer requests")
	p.IntVar(&c.serving.MinShipped, "min-shipped", 0, "with --serving: fail if fewer good releases shipped")
	p.StringVar(&c.servingPercent, "serving-share", "0%", "without --serving: `percentage` of the apps that have the settings of starling init, and visitors")
	trial.Optional(p, append(servingOnlyFlags(), "serving", "serving-share")...)
}

func (c *config) checkServing(p *pflag.FlagSet) error {
	if !c.serves {
		percent, err := parsePercent("serving-share", c.servingPercent)
		c.servingShare = percent / 100
		return cmp.Or(err, trial.Between("serving-share", percent, 0, 75), refuse(p, "needs --serving", servingOnlyFlags()...))
	}
	percent, err := parsePercent("churn", c.churn)
	if err != nil {
		return err
	}
	if c.size.Machines < serving.MachinesPerApp*c.size.Regions {
		return starling.Invalidf("machines", "--serving needs %d for each region", serving.MachinesPerApp)
	}
	s := &c.serving
	s.Bin, s.Prefix, s.Seed, s.Churn = c.bin, c.prefix, c.seed, percent/100
	s.Apps, s.Deployments, s.Machines = c.apps, c.deployments, c.size.Machines
	s.FaultTime, s.Timeout, s.Duration = c.faultTime, c.timeout, c.duration
	if !p.Changed("timeout") {
		s.Timeout = servingTimeout
	}
	return cmp.Or(refuse(p, "cannot be used with --serving", "broken", "slots", "rate", "concurrency", "serving-share"),
		trial.Between("churn", cmp.Or(percent, 1), 0.01, 50), trial.Between("machines", s.Machines, 1, 160), trial.Between("request-rate", s.RequestRate, 1, 1000),
		trial.Between("start-time", s.StartTime, 0, 45*time.Second), trial.Between("balancer-delay", s.BalancerDelay, 0, time.Minute),
		trial.Between("min-requests", s.MinRequests, 0, math.MaxInt32), trial.Between("min-shipped", s.MinShipped, 0, s.Deployments),
		trial.Between("election-interval", cmp.Or(s.ElectionInterval, time.Hour), 10*time.Second, 10_000*time.Hour),
		trial.Between("crash-interval", cmp.Or(s.CrashInterval, time.Hour), time.Second, 10_000*time.Hour))
}

// servingTimeout lets the waves wait for traffic, and a machine stay unhealthy.
const servingTimeout = 6 * time.Minute

// worldSize has no workers with --serving, because its releases are pushed.
func (c *config) worldSize() devcluster.Size {
	if !c.serves {
		return c.size
	}
	size := devcluster.Size{Regions: c.size.Regions, Servers: 1, Caches: 1, Machines: c.size.Machines + c.serving.Joiners()}
	if c.serving.ElectionInterval > 0 {
		size.Servers = 3
	}
	return size
}
