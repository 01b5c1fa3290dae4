package rig

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
)

// Fault is something that can happen to a cluster. End must be called after Begin, even if that has failed.
type Fault struct{ Begin, End func() error }

// Hold applies the fault until ctx ends.
func (f Fault) Hold(ctx context.Context) error {
	err := f.Begin()
	if err == nil {
		<-ctx.Done()
	}
	return errors.Join(err, f.End())
}

// Together returns a fault that consists of all the others.
func Together(all ...Fault) Fault {
	each := func(step func(Fault) error) func() error {
		return func() (err error) {
			for _, f := range all {
				err = errors.Join(err, step(f))
			}
			return err
		}
	}
	return Fault{each(func(f Fault) error { return f.Begin() }), each(func(f Fault) error { return f.End() })}
}

// Freeze stops a process.
func Freeze(p *devcluster.Proc) Fault {
	return Fault{func() error { return p.Send(syscall.SIGSTOP) }, func() error { return p.Send(syscall.SIGCONT) }}
}

// Crash kills a process, and starts it again in the end.
func (c *Cluster) Crash(p *devcluster.Proc) Fault {
	set := func(crashed bool, change func() error) func() error {
		return func() error {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.crashed[p] == crashed {
				return nil
			}
			c.crashed[p] = crashed
			return change()
		}
	}
	kill := func() error {
		c.noteExit(p)
		return p.Kill()
	}
	return Fault{set(true, kill), set(false, func() error { return c.StartOne(p) })}
}

// FillDisk leaves no free space on a disk of Plan.Disks.
func (c *Cluster) FillDisk(p *devcluster.Proc) Fault {
	return Fault{func() error { return faults.FillDisk(p.DataDir()) }, func() error { return faults.ResizeDisk(p.DataDir(), c.plan.Disks[p.Role]) }}
}

// Cut drops the packets from some processes to others. A link that several faults have cut works again after the last.
func (c *Cluster) Cut(from, to []*devcluster.Proc) Fault {
	return Fault{func() error { return c.countCuts(from, to, 1, c.Lab.Cut) }, func() error { return c.countCuts(from, to, -1, c.Lab.Mend) }}
}

// Partition is Cut in both directions.
func (c *Cluster) Partition(a, b []*devcluster.Proc) Fault { return Together(c.Cut(a, b), c.Cut(b, a)) }

func (c *Cluster) countCuts(from, to []*devcluster.Proc, by int, change func(lab.Host, ...lab.Host) error) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, sender := range from {
		var changed []lab.Host
		for _, receiver := range to {
			link := [2]*devcluster.Proc{sender, receiver}
			if c.cuts[link] += by; c.cuts[link] == max(by, 0) { // the first cut, or the last repair
				changed = append(changed, c.hosts[receiver])
			}
		}
		if len(changed) > 0 {
			err = errors.Join(err, change(c.hosts[sender], changed...))
		}
	}
	return err
}

// Exit is the end of a process that no fault has killed.
type Exit struct{ Name, LastLine string }

const restartEvery = time.Second

// Supervise restarts processes that exit, as systemd would, until ctx ends.
func (c *Cluster) Supervise(ctx context.Context) (err error) {
	for err == nil && retry.Sleep(ctx, restartEvery) == nil {
		c.mu.Lock()
		for _, p := range c.Procs {
			if !c.crashed[p] && c.noteExit(p) {
				err = errors.Join(err, c.StartOne(p))
			}
		}
		c.mu.Unlock()
	}
	return err
}

// noteExit records that a process has exited, and reports whether it has. It needs c.mu.
func (c *Cluster) noteExit(p *devcluster.Proc) bool {
	exited := broadcast.Closed(p.Exited())
	if exited {
		log := strings.TrimSpace(p.Tail())
		c.exits = append(c.exits, Exit{p.Name, log[strings.LastIndexByte(log, '\n')+1:]})
	}
	return exited
}

// Exits returns what Supervise has seen.
func (c *Cluster) Exits() []Exit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.exits)
}
