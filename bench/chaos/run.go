package chaos

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Config is a run.
type Config struct {
	Bin      string // the starling binary
	Self     string // the program that answers to ExecCommand
	Regions  int
	Servers  int // 3 or 5, in each region, as Caches and Workers
	Caches   int
	Workers  int
	Machines int           // dealt to the regions in turn
	Duration time.Duration // how long faults go on; what they leave is waited for after that
	Seed     uint64
	Kinds    []Kind
	Dir      string // where the data goes; "": where temporary files go
	Keep     bool   // the processes' logs, also without a broken promise
	Log      *slog.Logger
	Tell     trial.Progress
}

// Bounds of a run.
const (
	MaxDuration = 24 * time.Hour

	phaseWithin  = 20 * time.Second // for a deployment to come to a boundary
	endWithin    = 5 * time.Second  // after a fault, until the lane goes on
	quorumWithin = 30 * time.Second // after a fault on a server, until the lane goes on
	settleWithin = 60 * time.Second // until all regions and machines agree in the end
)

// Check refuses what cannot be run.
func (c *Config) Check() error {
	if err := c.size().Check(); err != nil {
		return err
	}
	switch {
	case c.Servers < 3:
		return starling.Invalidf("--servers", "%d: a minority must be able to fail: use 3 or 5", c.Servers)
	case c.Caches < 1 || c.Workers < 1 || c.Machines < c.Regions:
		return starling.Invalidf("--machines", "each region needs a cache, a worker and a machine")
	case c.Duration < time.Second || c.Duration > MaxDuration:
		return starling.Invalidf("--duration", "%s is not between 1s and %s", c.Duration, MaxDuration)
	}
	return nil
}

// run is one run under way.
type run struct {
	*Config
	cells     []Cell
	leftOut   []string // kinds that this computer does not allow
	stage     *stage
	board     *board
	ledger    *ledger
	customers *customers
	machines  *generations
	damage    *damage
	began     time.Time

	mu      sync.Mutex
	strikes []Strike
	missed  map[Cell]int // tries at which the deployment did not come to the boundary, or nobody was there
}

// Run runs regions of processes with faults for Duration and judges what came of it. The
// process must have come through lab.Isolate. An error says that there is no judgement;
// what the judgement is, Result.Verdict says.
func (c Config) Run(ctx context.Context) (res *Result, err error) {
	if !lab.Isolated() {
		return nil, errors.New("chaos: not isolated")
	}
	cluster, err := c.plan().New()
	if err != nil {
		return nil, err
	}
	defer func() {
		aborted := err != nil && ctx.Err() == nil
		if cluster.Keep = c.Keep || aborted || res != nil && res.Verdict() != nil; cluster.Keep {
			c.Log.Info("the logs of all processes are kept", "dir", cluster.Dir)
		}
		if closing := cluster.Close(); closing != nil { // the judgement stands
			c.Log.Warn("the end of the processes", "err", closing)
		}
	}()
	r := &run{Config: &c, cells: Cells(c.Kinds, c.Regions), ledger: newLedger(), machines: newGenerations(), damage: newDamage(), missed: map[Cell]int{}}
	r.board = newBoard(r.ledger)
	if r.stage, err = newStage(cluster, c.Log); err != nil {
		return nil, err
	}
	if err := cluster.Start(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(r.rehearse(), r.prepare(ctx)); err != nil {
		return nil, err
	}
	c.Tell.Tell("faults", 0, c.Duration.Seconds(), "s")
	c.Log.Info("ready", "processes", len(r.stage.Procs), "cells", len(r.cells), "seed", c.Seed)
	return r.observed(ctx)
}

// rehearse leaves out the kinds that cannot be done here.
func (r *run) rehearse() error {
	a := r.stage.Procs[0]
	leave := func(why string, kinds ...Kind) {
		r.cells = slices.DeleteFunc(r.cells, func(c Cell) bool { return slices.Contains(kinds, c.Kind) })
		r.leftOut = append(r.leftOut, fmt.Sprintf("%s: %s", join(kinds), why))
		r.Log.Warn("left out", "kinds", join(kinds), "why", why)
	}
	if err := r.stage.step(a, time.Second); err != nil {
		leave(err.Error(), Clock)
	} else if err := r.stage.step(a, 0); err != nil {
		return err
	}
	if r.stage.syncs.Seen(r.stage.Host(a).Name) == 0 {
		leave("no sync of a server was seen", SlowSync, SyncError)
	}
	if len(r.cells) == 0 && !slices.Contains(r.Kinds, Damage) {
		return starling.Invalidf("--faults", "none of them can be done on this computer")
	}
	return nil
}

// prepare makes the apps.
func (r *run) prepare(ctx context.Context) error {
	r.customers = &customers{stage: r.stage, ledger: r.ledger, repo: &rig.Repository{Dir: filepath.Join(r.stage.Dir, "app.git")}}
	for i := range r.Regions {
		region := rig.RegionName(i)
		var apps []starling.App
		for k := range appsPerLoad {
			apps = append(apps, r.customers.app(loadApp(region, k), region, false, false))
		}
		for _, l := range []lane{{i, true}, {i, false}} {
			for k := range appsPerLane {
				apps = append(apps, r.customers.app(l.app(true, k), region, true, true), r.customers.app(l.app(false, k), region, false, true))
			}
		}
		if i == 0 {
			apps = append(apps, r.customers.app(damagedApp, region, false, true))
		}
		for _, a := range apps {
			if _, err := r.stage.APIs[region].ApplyApp(ctx, a, nil); err != nil {
				return fmt.Errorf("app %s: %w", a.Name, err)
			}
		}
	}
	return nil
}

// app names an app of a lane.
func (l lane) app(built bool, i int) string {
	who, what := "others", "pushed"
	if l.servers {
		who = "servers"
	}
	if built {
		what = "built"
	}
	return fmt.Sprintf("%s-%s-%s-%d", who, what, rig.RegionName(l.region), i)
}

// observed runs the faults while all servers are watched, and judges.
func (r *run) observed(ctx context.Context) (res *Result, err error) {
	servers := r.stage.WithRole(starling.RoleServer)
	err = rig.During(ctx, func(ctx context.Context) (err error) {
		if err = r.harm(ctx); err == nil {
			r.Tell.Tell("waiting for all to agree", 0, 0, "")
			res, err = r.conclude(ctx)
		}
		return err
	},
		rig.Each(servers, func(p *devcluster.Proc, ctx context.Context) error { return r.board.follow(ctx, r.stage.apis[p]) }),
		rig.Each(servers, func(p *devcluster.Proc, ctx context.Context) error { return r.board.probe(ctx, p, r.stage.apis[p]) }),
		func(ctx context.Context) error { return r.machines.follow(ctx, r.stage.WithRole(starling.RoleMachine)) },
		r.stage.Supervise)
	return res, err
}

// harm runs all lanes and the load until Duration has passed, and waits for what they submitted.
func (r *run) harm(ctx context.Context) error {
	r.began = time.Now()
	g, ctx := errgroup.WithContext(ctx)
	during, stop := context.WithTimeout(ctx, r.Duration)
	defer stop()
	for i := range r.Regions {
		random := rand.New(rand.NewPCG(r.Seed, 1000+uint64(i)))
		g.Go(func() error { return over(r.customers.load(during, ctx, rig.RegionName(i), random), during) })
	}
	for i, l := range lanes(r.Regions) {
		random := rand.New(rand.NewPCG(r.Seed, 2000+uint64(i)))
		g.Go(func() error { return over(r.goThrough(during, ctx, l, random), during) })
	}
	if slices.Contains(r.Kinds, Damage) {
		random := rand.New(rand.NewPCG(r.Seed, 3000))
		g.Go(func() error { return over(r.damageDownloads(during, ctx, random), during) })
	}
	return g.Wait()
}

// over returns nil for the error of something that ended because its time was over.
func over(err error, during context.Context) error {
	if errors.Is(during.Err(), context.DeadlineExceeded) && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
		return nil
	}
	return err
}

// goThrough strikes at a lane's cells, one after the other, until during ends.
func (r *run) goThrough(during, until context.Context, l lane, random *rand.Rand) error {
	var open sync.WaitGroup // submissions whose answer is awaited
	defer open.Wait()
	n := 0
	for round := 0; ; round++ {
		cells := l.deal(r.cells, r.Regions, r.Seed, round)
		if len(cells) == 0 && round > r.Regions {
			<-during.Done() // these kinds have nothing for this lane
		}
		for _, c := range cells {
			if during.Err() != nil {
				return during.Err()
			}
			if err := r.one(during, until, l, c, n, &open, random); err != nil {
				return fmt.Errorf("%s in %s: %w", c, rig.RegionName(l.region), err)
			}
			n++
		}
		if during.Err() != nil {
			return during.Err()
		}
	}
}

// one submits a deployment, strikes when it comes to the boundary, heals, and waits for
// its end and for its region's health.
func (r *run) one(during, until context.Context, l lane, c Cell, n int, open *sync.WaitGroup, random *rand.Rand) error {
	region := rig.RegionName(l.region)
	built := c.Boundary == Boundary(starling.PhaseBuilding) || c.Boundary == Boundary(starling.PhaseQueued)
	sub, err := r.customers.order(during, l.app(built, n%appsPerLane), region, built, random)
	if err != nil {
		if during.Err() != nil {
			return during.Err()
		}
		return err
	}
	own := rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
	answered := make(chan string, 1)
	open.Go(func() { answered <- r.customers.submit(until, sub, false, own) })
	id := ""
	if c.Boundary == Submit {
		if err := retry.Sleep(during, time.Duration(random.Int64N(int64(4*time.Millisecond)))); err != nil {
			return err
		}
	} else {
		select {
		case id = <-answered:
		case <-during.Done():
			return during.Err()
		}
		coming, cancel := context.WithTimeout(during, phaseWithin)
		there := id != "" && r.board.entered(coming, id, starling.Phase(c.Boundary))
		cancel()
		if !there {
			r.miss(c)
			return during.Err()
		}
	}
	if err := r.blow(during, c, region, random); err != nil {
		return err
	}
	if c.Boundary == Submit {
		select {
		case id = <-answered:
		case <-during.Done():
			return during.Err()
		}
	}
	ending, cancel := context.WithTimeout(during, endWithin)
	defer cancel()
	if id != "" {
		r.board.ended(ending, id)
	}
	if l.servers {
		r.whole(during, region)
	}
	return nil
}

func (r *run) miss(c Cell) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missed[c]++
}

// blow strikes, holds and heals, even if during ends meanwhile.
func (r *run) blow(during context.Context, c Cell, region string, random *rand.Rand) error {
	leader, _ := r.board.leader(region)
	victims, err := r.stage.choose(c.Target, region, leader, random)
	if err != nil {
		r.miss(c)
		return nil
	}
	b := plan(c, region, victims, random)
	if c.Kind == Clock && c.Target == Follower && random.IntN(2) == 0 {
		if leaders, err := r.stage.choose(Leader, region, leader, random); err == nil {
			b.from = leaders[0]
			b.Detail += ", a new leader is chosen"
		}
	}
	b.began = time.Now()
	b.AtS = b.began.Sub(r.began).Seconds()
	fault := r.stage.fault(b)
	failed := fault.Begin()
	if failed == nil {
		if b.from != nil {
			r.stage.crown(b.from)
		}
		_ = retry.Sleep(during, b.hold) // cut short at the end of the run
	}
	err = fault.End()
	b.end = time.Now()
	r.Tell.Tell("faults", min(b.end.Sub(r.began), r.Duration).Seconds(), r.Duration.Seconds(), "s")
	if failed != nil {
		r.Log.Warn("could not strike", "what", c.String(), "victim", b.Victim, "err", failed)
		r.miss(c)
		return err
	}
	b.HeldS = b.end.Sub(b.began).Seconds()
	r.Log.Info("struck", "what", c.String(), "victim", b.Victim, "detail", b.Detail, "held", b.end.Sub(b.began).Round(time.Millisecond))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.strikes = append(r.strikes, b.Strike)
	return err
}

// whole waits until all servers of a region answer and have about the same state.
func (r *run) whole(ctx context.Context, region string) {
	ctx, cancel := context.WithTimeout(ctx, quorumWithin)
	defer cancel()
	for {
		low, high, err := r.indexes(ctx, region)
		_, silent := r.board.leader(region)
		if err == nil && high-low < 50 && silent < leaderlessOver || retry.Sleep(ctx, probeEvery) != nil {
			return
		}
	}
}

func (r *run) indexes(ctx context.Context, region string) (low, high uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	var all []uint64
	for _, a := range r.stage.In(region, starling.RoleServer) {
		status, err := r.stage.apis[a].Leader(ctx)
		if err != nil {
			return 0, 0, err
		}
		all = append(all, status.Index)
	}
	return slices.Min(all), slices.Max(all), nil
}
