package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	refillEvery = 50 * time.Millisecond // space that a node frees is taken again, as by a runaway log
	slowStopped = 400 * time.Millisecond
	slowRunning = 100 * time.Millisecond
	minAbsence  = 20 * time.Second // longer than other regions take to notice
)

// allFaultKinds is ordered so that every run starts with a full machine, a read-only worker and a frozen cache.
func allFaultKinds() []faultKind { return []faultKind{fullDisk, readOnlyDisk, frozen, noRoute, slow} }

// injectFaults breaks nodes until ctx ends, and returns when all are repaired. A region leaves when leave is closed.
func (l *local) injectFaults(ctx context.Context, leave <-chan struct{}) error {
	c, kinds := l.cfg, allFaultKinds()
	if l.world.Lab == nil {
		kinds = []faultKind{frozen, slow}
	}
	g, ctx := errgroup.WithContext(ctx)
	if c.brokenShare > 0 && c.size.Regions > 1 {
		region := l.world.WithRole(starling.RoleServer)[1+c.random(streamRegion).IntN(c.size.Regions-1)].Region
		g.Go(func() error {
			select {
			case <-leave:
				return l.inject(ctx, fault{name: region, region: region, kind: absentRegion, to: max(minAbsence, c.faultTime)})
			case <-ctx.Done():
				return nil
			}
		})
	}
	locks := map[node]*sync.Mutex{} // a late repair must not undo the node's next fault
	for _, n := range l.nodes {
		locks[n] = &sync.Mutex{}
	}
	start := time.Now()
	for _, f := range planFaults(c.random(streamFaults), l.nodes, kinds, c.brokenShare, c.faultTime, c.duration+c.timeout) {
		if retry.Sleep(ctx, f.from-time.Since(start)) != nil {
			break
		}
		g.Go(func() error {
			locks[f.node].Lock()
			defer locks[f.node].Unlock()
			return l.inject(ctx, f)
		})
	}
	return g.Wait()
}

// inject applies a fault for its planned length, and records its real times.
func (l *local) inject(ctx context.Context, f fault) error {
	ctx, cancel := context.WithTimeout(ctx, f.to-f.from)
	defer cancel()
	l.mu.Lock()
	i := len(l.faults)
	l.faults = append(l.faults, fault{f.node, f.kind, l.clock.now(), unrepaired})
	l.mu.Unlock()
	err := l.breakUntilDone(ctx, f)
	l.mu.Lock()
	l.faults[i].to = l.clock.now()
	l.mu.Unlock()
	if err != nil {
		return fmt.Errorf("inject %s on %s: %w", f.kind, f.name, err)
	}
	return nil
}

func (l *local) breakUntilDone(ctx context.Context, f fault) (err error) {
	w := l.world
	p, servers := w.Named(f.name), w.In(f.region, starling.RoleServer)
	switch f.kind {
	case fullDisk:
		full := w.FillDisk(p)
		for ok := true; ok; ok = err == nil && retry.Sleep(ctx, refillEvery) == nil {
			err = full.Begin()
		}
		return errors.Join(err, full.End())
	case readOnlyDisk:
		return faults.KeepReadOnly(ctx, p.PID(), p.DataDir())
	case frozen:
		return rig.Freeze(p).Hold(ctx)
	case slow:
		for err == nil && retry.Sleep(ctx, slowRunning) == nil {
			stopped, cancel := context.WithTimeout(ctx, slowStopped)
			err = rig.Freeze(p).Hold(stopped)
			cancel()
		}
		return err
	case noRoute:
		return w.Partition([]*devcluster.Proc{p}, servers).Hold(ctx)
	default:
		if w.Lab == nil {
			return rig.Freeze(servers[0]).Hold(ctx)
		}
		// Machines talk only within their region.
		return w.Partition(w.Where(func(q *devcluster.Proc) bool { return q.Role != starling.RoleMachine && q.Region == f.region }),
			w.Where(func(q *devcluster.Proc) bool { return q.Role != starling.RoleMachine && q.Region != f.region })).Hold(ctx)
	}
}

func (l *local) recordedFaults() []fault {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.faults)
}

func (l *local) writeFaultLog(dir string) error {
	at := func(d time.Duration) string { return time.Time(l.clock).Add(d).Format("15:04:05.000") }
	var text []byte
	for _, f := range l.recordedFaults() {
		text = fmt.Appendln(text, at(f.from), at(f.to), f.name, f.kind)
	}
	return os.WriteFile(filepath.Join(dir, "faults.log"), text, 0o644)
}
