package fleet

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxReplacements = 100
	replaceSteps    = 5                // steps per replacement of the whole fleet
	replacePause    = 2 * time.Second  // between steps, at least
	killedShare     = 50               // one machine in so many is killed; the others shut down
	gossipReapAfter = 30 * time.Second // a real cell takes 15 minutes, at a far lower rate of change
)

// FleetReplace is the result of replacing all machines several times.
type FleetReplace struct {
	Machines    int            `json:"machines"` // that were replaced
	Seconds     float64        `json:"seconds"`
	Deployments int            `json:"deployments"` // successful deployments meanwhile; any other outcome fails the run
	Before      FleetFootprint `json:"before"`
	After       FleetFootprint `json:"after"`
}

// FleetFootprint is the resource usage of the largest server while the fleet is idle.
type FleetFootprint struct {
	MemoryMB      float64 `json:"memory_mb"` // resident and anonymous, so without the mapped Raft log
	SnapshotBytes int     `json:"snapshot_bytes"`
}

// enrolsItself reports whether a machine is one of those that arrive with a handshake of their own.
func (f *fleet) enrolsItself(n *starling.Node) bool {
	last := f.robotNode(f.cfg.Enrol).Name
	return len(n.Name) == len(last) && n.Name < last
}

// replace replaces the oldest machines step by step, while one deployment follows another.
func (f *fleet) replace(ctx context.Context, api *client.Client) (err error) {
	if f.cfg.Replace == 0 {
		return nil
	}
	out := &FleetReplace{Machines: f.cfg.Replace * f.cfg.Machines}
	f.res.Replace = out
	if out.Before, err = f.footprint(ctx, api); err != nil {
		return err
	}
	began, replaced := time.Now(), make(chan struct{})
	g, during := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(replaced)
		step := max(1, f.cfg.Machines/replaceSteps)
		for first := 0; first < out.Machines; first += step {
			f.cfg.Tell.Tell("replacing", float64(first), float64(out.Machines), "machines")
			if err := f.replaceStep(during, first, min(first+step, out.Machines)); err != nil {
				return err
			}
		}
		return nil
	})
	g.Go(func() error { return f.keepDeploying(during, api, replaced, &out.Deployments) })
	if err := g.Wait(); err != nil {
		return err
	}
	out.Seconds = time.Since(began).Seconds()
	out.After, err = f.footprint(ctx, api)
	return err
}

// replaceStep starts successors for the machines in [first, end), and then stops the old machines.
func (f *fleet) replaceStep(ctx context.Context, first, end int) error {
	g, starting := errgroup.WithContext(ctx)
	g.SetLimit(registerInFlight)
	g.Go(func() error { return retry.Sleep(starting, replacePause) })
	for i := first; i < end; i++ {
		g.Go(func() error { return f.join(starting, f.robotNode(i+f.cfg.Machines)) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, c := range f.allCells() {
		c.post(ctx, func() {
			for i := max(0, 2*first-end); i < end; i++ { // includes the previous step, whose machines may have been changing cells
				c.terminate(f.robotNode(i).Name, i%killedShare != 0)
			}
		})
	}
	return nil
}

// terminate ends a member for good, if it is in this cell.
func (c *fleetCell) terminate(name string, announced bool) {
	r := c.stop(name)
	if r == nil {
		return
	}
	if announced {
		n := r.node
		n.Alive, c.left[name] = false, true
		c.setNode(n)
		c.f.work.Go(func() { c.f.announceLeave(name) })
	}
	c.after(gossipReapAfter, func() {
		delete(c.left, name)
		c.leave(r)
		c.f.mu.Lock()
		delete(c.f.homes, r)
		c.f.mu.Unlock()
	})
}

// announceLeave notifies the leader that a machine shuts down. It is best effort, as on a real machine.
func (f *fleet) announceLeave(name string) {
	select {
	case f.leaving <- struct{}{}:
		defer func() { <-f.leaving }()
	case <-f.ctx.Done():
		return
	}
	ctx, cancel := context.WithTimeout(context.WithValue(f.ctx, robotName{}, name), fleetCallWithin)
	defer cancel()
	f.mu.Lock()
	leader := f.leader
	f.mu.Unlock()
	if err := rpc.RouteLeave.Send(ctx, leader, rpc.None{}); err != nil && f.ctx.Err() == nil {
		f.cfg.Tell.Tell("leaving: "+err.Error(), 0, 0, "")
	}
}

func (f *fleet) keepDeploying(ctx context.Context, api *client.Client, stop <-chan struct{}, succeeded *int) error {
	const firstSeed = 1 << 33 // no other deployment uses these seeds
	for ; !broadcast.Closed(stop); *succeeded++ {
		if _, err := f.deployApproved(ctx, api, firstSeed+uint64(*succeeded)); err != nil {
			return err
		}
	}
	return nil
}

// footprint waits until only the live machines are enrolled, rests, and measures.
func (f *fleet) footprint(ctx context.Context, api *client.Client) (out FleetFootprint, err error) {
	err = poll(ctx, time.Second, func(ctx context.Context) error {
		_, enrolled, err := countMachines(ctx, api)
		if err != nil || enrolled == f.cfg.Machines {
			return err
		}
		return fmt.Errorf("%d machines are enrolled, and %d are running", enrolled, f.cfg.Machines)
	})
	if err != nil {
		return out, err
	}
	if err := retry.Sleep(ctx, f.cfg.Steady); err != nil {
		return out, err
	}
	servers, err := rig.UsageOfEach(f.servers)
	if err != nil {
		return out, err
	}
	var snapshot bytes.Buffer
	err = api.SaveSnapshot(ctx, &snapshot)
	return FleetFootprint{rig.SpreadOf(servers, func(u rig.Usage) float64 { return u.OwnMB }).Max, snapshot.Len()}, err
}
