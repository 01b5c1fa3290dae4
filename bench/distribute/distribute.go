package distribute

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// distribution deploys artifacts to the machines of a world, one after the other.
type distribution struct {
	cfg     SwarmConfig
	stand   *rig.Stand // nil: loopback
	world   *rig.Cluster
	account *rig.Account
	faults  *injector

	// Of the latest deployment.
	round *Round
	all   time.Time // with faults: when the machines that are awaited had all
	began time.Time // when the machines could begin; by the leader's clock, which is this computer's
}

const (
	// PollEvery is how often the deployment's state is asked for; the times themselves come
	// from the machines' logs.
	PollEvery = 100 * time.Millisecond
	// FaultEvery is how often it is looked whether a fault is due.
	FaultEvery = 20 * time.Millisecond
	// endWithin is how long a deployment with faults may go on after the machines that can
	// have all: a cell whose speaker died is awaited for 30 s, and a slow machine may need hours.
	endWithin = 45 * time.Second
)

// benchApp is what is deployed: files that are only placed.
const benchApp = "bench"

// newDistribution creates the app, and waits until the cluster is idle. With faults, any number of machines may fail.
func (c SwarmConfig) newDistribution(ctx context.Context, s *rig.Stand, w *rig.Cluster, seed uint64) (_ *distribution, err error) {
	app := starling.App{Name: benchApp}
	if len(c.Faults) > 0 {
		app.Deploy.Strategy.MaxFailed = "100%"
	}
	if err := rig.ApplyApp(ctx, w.API, app); err != nil {
		return nil, err
	}
	d := &distribution{cfg: c, stand: s, world: w, account: rig.NewAccount(w.Procs)}
	if err := c.settle(ctx, d.account); err != nil {
		return nil, err
	}
	d.faults, err = newInjector(c, s, w, d.account, seed)
	return d, err
}

// run deploys an artifact, and measures that in a new d.round.
func (d *distribution) run(ctx context.Context, artifact starling.Digest) error {
	d.round, d.all, d.began = &Round{}, time.Time{}, time.Time{}
	if d.stand == nil {
		return d.deploy(ctx, artifact)
	}
	if err := d.stand.Shape(d.cfg.RateMbit); err != nil {
		return err
	}
	recorded, err := d.stand.Watch(ctx, func(ctx context.Context) error { return d.deploy(ctx, artifact) })
	if err != nil {
		return err
	}
	if !d.all.IsZero() {
		recorded.Cut(d.all)
	}
	d.round.Samples = recorded.Since(d.began)
	d.round.WireCopies = d.stand.WireCopies(d.round.Samples, d.cfg.Bytes)
	if len(d.round.Faults) > 0 { // those that are gone report nothing
		d.round.CacheCopies = d.round.WireCopies
	}
	return nil
}

func (d *distribution) deploy(ctx context.Context, artifact starling.Digest) error {
	before, err := d.account.Usage()
	if err != nil {
		return err
	}
	submitted, err := d.world.API.Submit(ctx, starling.Submission{App: benchApp, Artifact: artifact})
	if err != nil {
		return err
	}
	var after rig.Usage
	var end *starling.Deployment
	if len(d.cfg.Faults) > 0 {
		after, end, err = d.followFaults(ctx, submitted.ID)
	} else {
		after, end, err = d.follow(ctx, submitted.ID)
	}
	if err != nil {
		return err
	}
	if err := d.read(); err != nil {
		return err
	}
	r := d.round
	r.Phase = end.Phase
	r.CacheCopies = float64(end.Bytes.CacheOut) / float64(d.cfg.Bytes)
	r.RSSMBMax = after.RssMaxMB
	r.finish(d.cfg.Bytes, after.CpuS-before.CpuS)
	return nil
}

// follow waits for the deployment's success.
func (d *distribution) follow(ctx context.Context, id string) (rig.Usage, *starling.Deployment, error) {
	end, err := d.world.API.Wait(ctx, id, PollEvery, d.tell)
	if err != nil {
		return rig.Usage{}, nil, err
	}
	if end.Phase != starling.PhaseSucceeded || end.Machines.Healthy != d.cfg.Machines {
		return rig.Usage{}, nil, fmt.Errorf("the deployment ended as %s with %d of %d machines: %s", end.Phase, end.Machines.Healthy, d.cfg.Machines, end.Reason)
	}
	d.began = machinesBegan(end)
	after, err := d.account.Usage()
	return after, end, err
}

// tell tells how far the deployment is.
func (d *distribution) tell(v *starling.Deployment) {
	d.cfg.Tell.Tell("distributing", float64(max(v.Machines.Staged, v.Machines.Healthy)), float64(d.cfg.Machines), "machines")
}

// machinesBegan returns when a deployment's machines could begin, to the millisecond as
// logs have it; zero: not yet.
func machinesBegan(v *starling.Deployment) time.Time {
	switch v.Phase {
	case starling.PhaseQueued, starling.PhaseBuilding:
		return time.Time{}
	case starling.PhaseReplicating: // machines fetch from here on
		return v.PhaseAt.Truncate(time.Millisecond)
	}
	t := v.Timings
	return v.CreatedAt.Add(time.Duration(t.QueuedMS+t.BuildMS) * time.Millisecond).Truncate(time.Millisecond)
}

// followFaults carries out the script until the machines that can have all; then the
// deployment has some time to end.
func (d *distribution) followFaults(ctx context.Context, id string) (after rig.Usage, v *starling.Deployment, err error) {
	tick := time.NewTicker(FaultEvery)
	defer tick.Stop()
	var polled time.Time
	for {
		select {
		case <-ctx.Done():
			return after, nil, d.unfinished(ctx.Err())
		case <-tick.C:
		}
		if !d.began.IsZero() {
			if err := d.faults.tick(time.Since(d.began)); err != nil {
				return after, nil, err
			}
		}
		if time.Since(polled) < PollEvery {
			continue
		}
		polled = time.Now()
		if v, err = d.world.API.Deployment(ctx, id); err != nil {
			return after, nil, err
		}
		d.tell(v)
		if err := d.countedOnce(v); err != nil {
			return after, nil, err
		}
		if d.began.IsZero() {
			d.began = machinesBegan(v)
			continue
		}
		if d.all.IsZero() && len(d.missing()) == 0 {
			d.all = time.Now()
			if after, err = d.account.Usage(); err != nil {
				return after, nil, err
			}
		}
		found, err := d.cutOver(ctx)
		if err != nil {
			return after, nil, err
		}
		if !d.all.IsZero() && found && (v.Phase.Terminal() || time.Since(d.all) > endWithin) {
			return after, v, nil
		}
		if v.Phase.Terminal() && v.Phase != starling.PhaseSucceeded {
			return after, nil, d.unfinished(fmt.Errorf("the deployment ended as %s: %s", v.Phase, v.Reason))
		}
	}
}

// missing names the machines that are awaited and do not hold all.
func (d *distribution) missing() []string {
	var out []string
	for _, p := range d.faults.awaited() {
		b, err := os.ReadFile(p.Log)
		if err != nil || loggedAt(b, msgFetched, d.began).IsZero() {
			out = append(out, p.Name)
		}
	}
	return out
}

func (d *distribution) unfinished(err error) error {
	if d.began.IsZero() {
		return err
	}
	return fmt.Errorf("%w; without all: %v", err, d.missing())
}

// read takes the machines' times from their logs; of harmed ones they do not count.
func (d *distribution) read() error {
	for _, p := range d.world.WithRole(starling.RoleMachine) {
		d.round.Machines = append(d.round.Machines, p.Name)
		if d.faults.harmed[p] {
			d.round.DoneS = append(d.round.DoneS, 0)
			continue
		}
		b, err := os.ReadFile(p.Log)
		if err != nil {
			return err
		}
		at := loggedAt(b, msgFetched, d.began)
		if at.IsZero() {
			return fmt.Errorf("%s does not say that it holds all", p.Name)
		}
		d.round.DoneS = append(d.round.DoneS, at.Sub(d.began).Seconds())
		if at := loggedAt(b, msgComplete, d.began); !at.IsZero() {
			d.round.DurableS = max(d.round.DurableS, at.Sub(d.began).Seconds())
		}
	}
	d.round.Faults = d.faults.results
	return d.judgeRestarts()
}

func (d *distribution) judgeRestarts() error {
	if len(d.faults.restarts) == 0 {
		return nil
	}
	var perByte []float64
	for _, p := range d.world.WithRole(starling.RoleMachine) {
		if d.faults.harmed[p] {
			continue
		}
		n, err := d.faults.received(d.world.Host(p))
		if err != nil {
			return err
		}
		perByte = append(perByte, float64(n)/float64(d.cfg.Bytes))
	}
	return d.faults.judgeRestarts(d.began, rig.Median(perByte))
}
