package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// use is what all servers together, and the largest of them, have used so far.
type use struct {
	at    time.Time
	index uint64
	cpu   []float64 // by server
	rssMB float64
}

func (f *fleet) use(ctx context.Context) (use, error) {
	u := use{at: time.Now()}
	var errs []error
	for _, p := range f.servers {
		one, err := rig.UsageOf([]int{p.PID()})
		if err != nil {
			return u, err
		}
		u.cpu = append(u.cpu, one.CpuS)
		u.rssMB = max(u.rssMB, one.RssMB)
		if u.index == 0 {
			status, err := leaderOf(ctx, p)
			errs = append(errs, err)
			u.index = status.Index
		}
	}
	if u.index == 0 {
		return u, errors.Join(errs...)
	}
	return u, nil
}

func leaderOf(ctx context.Context, p *devcluster.Proc) (starling.LeaderStatus, error) {
	api, err := p.Client()
	if err != nil {
		return starling.LeaderStatus{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, fleetCallWithin)
	defer cancel()
	return api.Leader(ctx)
}

func (u *use) cpuSince(before *use) (sum, most float64) {
	for i := range u.cpu {
		d := u.cpu[i] - before.cpu[i]
		sum += d
		most = max(most, d)
	}
	return sum, most
}

// poll repeats a check until it passes, for fleetWholeWithin at most.
func poll(ctx context.Context, every time.Duration, check rig.Task) error {
	ctx, cancel := context.WithTimeout(ctx, fleetWholeWithin)
	defer cancel()
	if err := rig.Eventually(ctx, every, fleetWholeWithin, func() error { return check(ctx) }); err != nil {
		return errors.Join(err, ctx.Err())
	}
	return nil
}

// countMachines returns how many machines the leader sees alive, and how many are enrolled.
func countMachines(ctx context.Context, api *client.Client) (alive, enrolled int, err error) {
	cells, err := api.Cells(ctx)
	for _, c := range cells {
		alive, enrolled = alive+c.Alive, enrolled+c.Machines
	}
	return alive, enrolled, err
}

// whole waits until the leader sees all machines alive, and returns for how long.
func (f *fleet) whole(ctx context.Context, api *client.Client) (float64, error) {
	began := time.Now()
	err := poll(ctx, askLeaderEvery, func(ctx context.Context) error {
		alive, _, err := countMachines(ctx, api)
		if err == nil && alive >= f.cfg.Machines+f.cfg.size().Machines {
			return nil
		}
		f.cfg.Tell.Tell("until the leader sees all", float64(alive), float64(f.cfg.Machines), "machines")
		return errors.Join(fmt.Errorf("the leader sees %d of %d machines alive", alive, f.cfg.Machines), err)
	})
	return time.Since(began).Seconds(), err
}

// rest measures the servers while nothing happens.
func (f *fleet) rest(ctx context.Context, _ *client.Client) error {
	if err := retry.Sleep(ctx, min(f.cfg.Steady, 5*time.Second)); err != nil { // what came with the arrival dies down
		return err
	}
	own := []int{os.Getpid()}
	ownBefore, err := rig.UsageOf(own)
	if err != nil {
		return err
	}
	before, err := f.use(ctx)
	if err != nil {
		return err
	}
	asks := f.asks.Load()
	f.cfg.Tell.Tell("steady state", 0, 0, "")
	if err := retry.Sleep(ctx, f.cfg.Steady); err != nil {
		return err
	}
	after, err := f.use(ctx)
	if err != nil {
		return err
	}
	ownAfter, err := rig.UsageOf(own)
	if err != nil {
		return err
	}
	seconds := after.at.Sub(before.at).Seconds()
	sum, most := after.cpuSince(&before)
	f.res.Steady = FleetUse{
		Seconds: seconds, Cores: most / seconds, CoresMean: sum / seconds / float64(len(f.servers)), RSSMB: after.rssMB, Connections: f.mostRelays(),
		RaftEntries: after.index - before.index, AsksPerS: float64(f.asks.Load()-asks) / seconds,
	}
	f.mu.Lock()
	f.res.Cells = len(f.cells) // after counting the relays, because a cell may split until then
	f.mu.Unlock()
	f.res.BenchRSSMB = ownAfter.RssMB
	f.res.BenchCores = max(0, ownAfter.CpuS-ownBefore.CpuS-sum) / seconds // the servers are its children
	return nil
}

// submit brings a deployment to where it waits for its approval.
func (f *fleet) submit(ctx context.Context, api *client.Client, seed uint64) (*starling.Deployment, error) {
	digest, err := f.push(ctx, api, seed)
	if err != nil {
		return nil, err
	}
	d, err := api.Submit(ctx, starling.Submission{App: fleetApp, Artifact: digest})
	if err != nil {
		return nil, err
	}
	return f.until(ctx, api, d.ID, starling.PhaseAwaitingApproval)
}

// until waits for a deployment to come so far.
func (f *fleet) until(ctx context.Context, api *client.Client, id string, phase starling.Phase) (*starling.Deployment, error) {
	ctx, cancel := context.WithTimeout(ctx, fleetWholeWithin)
	defer cancel()
	var last *starling.Deployment
	for {
		d, err := api.Deployment(ctx, id)
		if err == nil {
			last = d
			f.cfg.Tell.Tell("deployment "+string(d.Phase), float64(max(d.Machines.Staged, d.Machines.Healthy)), float64(f.cfg.Machines), "machines")
			if d.Phase == phase {
				return d, nil
			}
			if d.Phase.Terminal() {
				return nil, fmt.Errorf("the deployment ended as %s: %s", d.Phase, d.Reason)
			}
		}
		if sleep := retry.Sleep(ctx, askLeaderEvery); sleep != nil {
			if last != nil {
				return nil, fmt.Errorf("the deployment is %s, machines %+v: %w", last.Phase, last.Machines, errors.Join(sleep, err))
			}
			return nil, errors.Join(sleep, err)
		}
	}
}

// approve lets a deployment go on, and watches who hears of it and when.
func (f *fleet) approve(ctx context.Context, api *client.Client, d *starling.Deployment) (*watch, error) {
	goal, err := api.Goal(ctx, fleetApp)
	if err != nil {
		return nil, err
	}
	w := &watch{app: fleetApp, revision: goal.Revision + 1, began: time.Now(), done: make(chan struct{}), h: rig.NewLatencies()}
	w.left.Store(int64(f.cfg.Machines))
	f.late.Store(0)
	f.watch.Store(w)
	_, err = api.Act(ctx, d.ID, starling.ActionApprove)
	return w, err
}

// success waits for an approved deployment to succeed, and returns how long after its approval it has.
func (f *fleet) success(ctx context.Context, api *client.Client, d *starling.Deployment, w *watch) (time.Duration, error) {
	if _, err := f.until(ctx, api, d.ID, starling.PhaseSucceeded); err != nil {
		return 0, err
	}
	took := time.Since(w.began)
	select {
	case <-w.done:
	case <-time.After(2 * time.Second): // machines that were away have it with later goals
	case <-ctx.Done():
	}
	f.watch.Store(nil)
	return took, ctx.Err()
}

// toldIn returns how many machines had the goal, and when; the result shows that under a title.
func (f *fleet) toldIn(w *watch, title string) (int, rig.Quantile) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f.res.histograms = append(f.res.histograms, rig.Latencies{Title: title, H: w.h})
	return int(w.h.TotalCount()), rig.QuantileMS(w.h)
}

func (f *fleet) deployOnce(ctx context.Context, api *client.Client) error {
	before, err := f.use(ctx)
	if err != nil {
		return err
	}
	posts, direct := f.posts.Load(), f.direct.Load()
	out := &f.res.Deployment
	began := time.Now()
	d, err := f.submit(ctx, api, 1)
	if err != nil {
		return err
	}
	if out.LeftBehind = d.Machines.Broken; out.LeftBehind != f.broken.count() || d.Machines.Staged+out.LeftBehind != f.cfg.Machines {
		return fmt.Errorf("%d of %d machines were staged when the approval was waited for", d.Machines.Staged, f.cfg.Machines)
	}
	out.StagedS = time.Since(began).Seconds()
	w, err := f.approve(ctx, api, d)
	if err != nil {
		return err
	}
	took, err := f.success(ctx, api, d, w)
	if err != nil {
		return err
	}
	after, err := f.use(ctx)
	if err != nil {
		return err
	}
	out.LateMS = float64(f.late.Load()) / 1e6
	out.Told, out.ToldMS = f.toldIn(w, "from an approval to a machine that has the goal")
	out.HealthyS, out.RaftEntries, out.Posts = took.Seconds(), after.index-before.index, f.posts.Load()-posts
	out.Direct = f.direct.Load() - direct
	out.CPUS, _ = after.cpuSince(&before)
	return f.deployInstantly(ctx, api)
}

// deployApproved deploys, approves as soon as that is possible, and waits for the success.
func (f *fleet) deployApproved(ctx context.Context, api *client.Client, seed uint64) (*starling.Deployment, error) {
	d, err := f.submit(ctx, api, seed)
	if err != nil {
		return nil, err
	}
	if _, err := api.Act(ctx, d.ID, starling.ActionApprove); err != nil {
		return nil, err
	}
	return f.until(ctx, api, d.ID, starling.PhaseSucceeded)
}

// deployInstantly measures a deployment that is all overhead.
func (f *fleet) deployInstantly(ctx context.Context, api *client.Client) error {
	const seed = 1 << 32 // of no other deployment
	f.instant.Store(true)
	defer f.instant.Store(false)
	d, err := f.deployApproved(ctx, api, seed)
	if err != nil {
		return err
	}
	t := &d.Timings
	f.res.Deployment.OverheadS = float64(t.QueuedMS+t.ReplicateMS+t.StageMS+t.RolloutMS) / 1000
	return nil
}

// churn ends a share of the machines, each at its time, and starts them again.
func (f *fleet) churn(ctx context.Context, api *client.Client) error {
	n := int(f.cfg.Churn * float64(f.cfg.Machines))
	before, err := f.use(ctx)
	if err != nil {
		return err
	}
	over := min(churnOver, f.cfg.Steady)
	all := f.allCells()
	var back errgroup.Group
	for range n {
		back.Go(func() error { return f.restart(ctx, all[rand.IntN(len(all))], rand.N(over)) })
	}
	f.cfg.Tell.Tell("churn", 0, 0, "")
	if err := back.Wait(); err != nil {
		return err
	}
	out := &f.res.Churn
	if out.WholeS, err = f.whole(ctx, api); err != nil {
		return err
	}
	after, err := f.use(ctx)
	if err != nil {
		return err
	}
	out.Machines, out.Seconds, out.RaftEntries = n, over.Seconds(), after.index-before.index
	out.CPUS, _ = after.cpuSince(&before)
	return nil
}

// restart ends some machine of a cell and starts it again.
func (f *fleet) restart(ctx context.Context, c *fleetCell, wait time.Duration) error {
	if err := retry.Sleep(ctx, wait); err != nil {
		return err
	}
	ended := make(chan *robot, 1)
	c.post(ctx, func() {
		for name := range c.robots { // any
			ended <- c.stop(name)
			return
		}
		ended <- nil
	})
	var r *robot
	select {
	case r = <-ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	if r == nil {
		return nil
	}
	if err := retry.Sleep(ctx, min(churnPause, f.cfg.Steady)); err != nil {
		return err
	}
	return f.join(ctx, r.node)
}
