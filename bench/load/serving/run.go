// Package serving deploys apps that have visitors to machines that keep changing.
//
// app.go creates the apps and their releases. Each app has an operator (operator.go), which follows the mix of plan.go, and a
// balancer (balancer.go), with a goroutine for each request and each page load (page.go). machine.go has a goroutine for each of the apps'
// processes, and churn.go one for each change in progress. All of them report to the app's outage.Judge, and result.go adds those up.
package serving

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	pollEvery = time.Second
	// parallelFirstReleases keeps hundreds of starting processes from starving the agents.
	parallelFirstReleases = 12
)

// Config describes a run. The flags of starling-bench load explain its fields.
type Config struct {
	Bin, Prefix                 string
	Seed                        uint64
	Apps, Deployments, Machines int
	RequestRate                 int     // per second and app
	Churn                       float64 // 0 to 1
	MinRequests, MinShipped     int

	StartTime, BalancerDelay, CrashInterval time.Duration
	FaultTime, Timeout, Duration            time.Duration
	ElectionInterval                        time.Duration
}

// Joiners returns how many machines the world needs besides Machines.
func (c *Config) Joiners() int {
	if c.Churn == 0 {
		return 0
	}
	return max(1, c.Machines/4)
}

type run struct {
	Config
	world    *rig.Cluster
	tell     trial.Progress
	machines []*machine // the joiners are last
	apps     []*app
	planned  atomic.Int64 // deployments of the steps that have begun

	mu     sync.Mutex
	result result
}

func (r *run) random(stream int) *rand.Rand { return rand.New(rand.NewPCG(r.Seed, uint64(stream))) }

func (r *run) record(change func(*result)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.result)
}

// Run starts w and measures it. Each process needs its own PID namespace and host. The caller closes w.
func Run(ctx context.Context, cfg Config, w *rig.Cluster, tell trial.Progress) (*trial.Outcome, error) {
	r := &run{Config: cfg, world: w, tell: tell, result: result{Truth: "visitors", Seed: cfg.Seed, Faults: map[change]int{}, Outcomes: map[starling.Phase]int{}}}
	for _, p := range w.WithRole(starling.RoleMachine) {
		r.machines = append(r.machines, &machine{Proc: p, host: w.Host(p), apps: map[string]*app{}})
	}
	if err := r.startCluster(ctx); err != nil {
		return nil, err
	}
	for i := range r.Apps {
		tell.Tell("creating apps", float64(i), float64(r.Apps), "apps")
		if err := r.createApp(ctx, i); err != nil {
			return nil, err
		}
	}
	for _, m := range r.machines[:r.Machines] {
		m.join()
	}
	if err := rig.During(ctx, r.measure, rig.Each(r.machines, (*machine).observe)); err != nil {
		return nil, err
	}
	for _, a := range r.apps {
		a.report(func(j *outage.Judge, _ time.Time) { r.result.addApp(j) })
	}
	out := r.result.outcome(cfg)
	out.Broken = errors.Join(out.Broken, w.Crashed())
	return out, nil
}

// startCluster starts all processes but the joiners.
func (r *run) startCluster(ctx context.Context) (err error) {
	all := r.world.Procs
	r.world.Procs = all[:len(all)-r.Joiners()]
	defer func() { r.world.Procs = all }()
	err = r.world.Start(ctx)
	for region := range r.world.APIs {
		if servers := r.world.In(region, starling.RoleServer); err == nil {
			r.world.APIs[region], err = servers[0].Client(servers[1:]...)
		}
	}
	return err
}

func (r *run) measure(ctx context.Context) error {
	r.tell.Tell("first releases", 0, 0, "")
	var operators []*operator
	var balancers []*balancer
	for i, a := range r.apps {
		operators = append(operators, &operator{run: r, app: a, index: i, rand: r.random(i)})
		balancers = append(balancers, &balancer{app: a, delay: r.BalancerDelay, rate: requestRate(i, r.RequestRate), done: a.judgeRequest})
	}
	first, preparing := errgroup.WithContext(ctx)
	first.SetLimit(parallelFirstReleases)
	for _, o := range operators {
		first.Go(func() error { return o.prepare(preparing) })
	}
	if err := first.Wait(); err != nil {
		return err
	}
	r.tell.Tell("deploying", 0, float64(r.Deployments), "deployments")
	start := time.Now()
	err := rig.During(ctx, rig.Each(operators, (*operator).work), rig.Each(balancers, (*balancer).run), r.churn, r.crashProcesses, r.killLeaders)
	r.result.WallS = time.Since(start).Round(time.Second).Seconds()
	return err
}

// await polls until done returns true or an error, or the timeout passes. It tolerates an unavailable server until then.
func await(ctx context.Context, timeout time.Duration, done func() (bool, error)) (bool, error) {
	for start := time.Now(); ; {
		ok, err := done()
		if waiting := err == nil && !ok || errors.Is(err, starling.ErrUnavailable); !waiting || time.Since(start) > timeout {
			return ok, err
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return false, err
		}
	}
}
