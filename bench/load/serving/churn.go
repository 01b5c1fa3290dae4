package serving

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
)

type change string

const (
	reboot   change = "reboot"
	drain    change = "drain"
	join     change = "join"
	absence  change = "absence"
	crash    change = "crash"
	election change = "election"
)

// churn changes random machines, at a pace that keeps the share Churn of them out of service on average.
func (r *run) churn(ctx context.Context) error {
	if r.Churn == 0 {
		return nil
	}
	cycle := []change{drain, reboot, join, absence, reboot}
	lasts := map[change]time.Duration{reboot: r.FaultTime / 6, drain: r.FaultTime, absence: 2 * r.FaultTime}
	var interval time.Duration
	for _, c := range cycle {
		interval += time.Duration(float64(lasts[c]) / float64(len(cycle)) / (r.Churn * float64(r.Machines)))
	}
	g, ctx := errgroup.WithContext(ctx)
	random, joined := r.random(streamChurn), r.Machines
	draining := make(chan struct{}, 1) // an operator does not drain all machines of an app together
	for n := 0; retry.Sleep(ctx, interval/2+upTo(random, interval)) == nil; n++ {
		c := cycle[n%len(cycle)]
		candidates := slices.DeleteFunc(slices.Clone(r.machines[:joined]), func(m *machine) bool { return m.changing.Load() })
		if c == join {
			candidates = r.machines[joined:min(joined+1, len(r.machines))]
			joined += len(candidates)
		}
		if len(candidates) == 0 || c == drain && len(draining) > 0 {
			continue
		}
		m := candidates[random.IntN(len(candidates))]
		m.changing.Store(true)
		r.record(func(res *result) { res.Faults[c]++ })
		g.Go(func() error {
			defer m.changing.Store(false)
			switch c {
			case join:
				m.join()
				return r.boot(ctx, m)
			case drain:
				draining <- struct{}{}
				defer func() { <-draining }()
				return r.drain(ctx, m, lasts[c])
			}
			return r.powerOff(ctx, m, c, lasts[c])
		})
	}
	return g.Wait()
}

// boot starts a machine, and gives it time to start an app before its next change.
func (r *run) boot(ctx context.Context, m *machine) error {
	if err := r.world.StartOne(m.Proc); err != nil {
		return err
	}
	_, err := await(ctx, r.Timeout, func() (bool, error) { return len(m.listening()) > 0, nil })
	return err
}

// powerOff kills the agent, and with it every process of its PID namespace. It starts the agent again even if ctx ends.
func (r *run) powerOff(ctx context.Context, m *machine, c change, lasts time.Duration) error {
	select {
	case <-m.Exited():
		return fmt.Errorf("the agent of %s has exited: %s", m.Name, m.Tail())
	default:
	}
	m.report(func(j *outage.Judge, now time.Time) { j.Fault(now, m.Name, string(c)) })
	if err := m.Kill(); err != nil {
		return err
	}
	err := retry.Sleep(ctx, lasts)
	m.report(func(j *outage.Judge, now time.Time) { j.Repair(now, m.Name) })
	return errors.Join(err, r.boot(ctx, m))
}

func (r *run) drain(ctx context.Context, m *machine, lasts time.Duration) error {
	set := func(drained bool) error {
		m.report(func(j *outage.Judge, now time.Time) { j.Drain(now, m.Name, drained) })
		_, err := await(ctx, r.Timeout, func() (bool, error) {
			_, err := r.world.APIs[m.Region].DrainNode(ctx, m.Name, !drained)
			return true, err
		})
		return err
	}
	if err := set(true); err != nil {
		return fmt.Errorf("drain %s: %w", m.Name, err)
	}
	if empty, err := await(ctx, r.Timeout, func() (bool, error) { return len(m.listening()) == 0, nil }); !empty {
		return errors.Join(err, fmt.Errorf("%s still runs apps after its drain", m.Name))
	}
	if err := retry.Sleep(ctx, lasts); err != nil {
		return err
	}
	return set(false)
}

// crashProcesses gives every process the same chance to crash in each second, whatever its release.
func (r *run) crashProcesses(ctx context.Context) error {
	random := r.random(streamCrashes)
	for r.CrashInterval > 0 && retry.Sleep(ctx, time.Second) == nil {
		for _, m := range r.machines {
			for _, p := range m.listening() {
				if upTo(random, r.CrashInterval) < time.Second && p.crash() {
					r.record(func(res *result) { res.Faults[crash]++ })
				}
			}
		}
	}
	return nil
}

// killLeaders kills a region's leader now and then, and starts it again after a reboot's time. That explains no failed request.
func (r *run) killLeaders(ctx context.Context) error {
	random := r.random(streamElections)
	for r.ElectionInterval > 0 && retry.Sleep(ctx, r.ElectionInterval/2+upTo(random, r.ElectionInterval)) == nil {
		var leader *devcluster.Proc
		api := r.world.APIs[r.machines[random.IntN(len(r.machines))].Region]
		if found, err := await(ctx, r.Timeout, func() (bool, error) {
			status, err := api.Leader(ctx)
			leader = r.world.Named(status.Name)
			return leader != nil, err
		}); !found {
			return errors.Join(err, errors.New("a region has no leader"))
		}
		for _, a := range r.apps {
			a.note("the leader %s is killed", leader.Name)
		}
		r.record(func(res *result) { res.Faults[election]++ })
		if err := errors.Join(leader.Kill(), retry.Sleep(ctx, r.FaultTime/6), r.world.StartOne(leader)); err != nil {
			return err
		}
	}
	return nil
}
