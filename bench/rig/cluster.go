package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Plan describes a cluster of real processes. Without Hosts or OwnHosts, they share the loopback.
type Plan struct {
	Bin  string // the starling binary
	Dir  string // in which the cluster gets its folder; empty: that of temporary files
	Size devcluster.Size
	Tell trial.Progress

	Hosts    []lab.Host // one for each of Size.Roles
	OwnHosts bool       // create those instead, which needs lab.Isolate
	OwnPIDs  bool       // see devcluster.Host
	// Prefix returns the command that starts a process on its host, such as nice. dir is the cluster's folder.
	Prefix func(dir string, role starling.Role, host lab.Host) []string
	// Disks gives each process of these roles a tmpfs of so many bytes, which needs lab.Isolate.
	Disks map[starling.Role]uint64
}

// Cluster is the processes of a Plan, with their hosts and disks. Its faults (fault.go) are safe for concurrent use.
type Cluster struct {
	*devcluster.World
	Lab  *lab.Lab                  // with OwnHosts
	APIs map[string]*client.Client // of each region's first server, after Start
	API  *client.Client            // of the first region
	Keep bool                      // Close leaves the folder, with the logs

	plan    Plan
	dir     string
	hosts   map[*devcluster.Proc]lab.Host
	closers []func() error

	mu      sync.Mutex
	crashed map[*devcluster.Proc]bool   // by a fault
	cuts    map[[2]*devcluster.Proc]int // faults that have cut a link, by sender and receiver
	exits   []Exit
}

// New prepares a cluster. The caller may change its configuration before Start, and must call Close.
func (p Plan) New() (_ *Cluster, err error) {
	c := &Cluster{plan: p, hosts: map[*devcluster.Proc]lab.Host{}, crashed: map[*devcluster.Proc]bool{}, cuts: map[[2]*devcluster.Proc]int{}}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	dir, err := os.MkdirTemp(p.Dir, "starling-bench-")
	if err != nil {
		return nil, err
	}
	c.dir = dir
	roles := p.Size.Roles()
	if p.OwnHosts {
		if c.Lab, err = lab.Up(len(roles)); err != nil {
			return nil, err
		}
		c.OnClose(c.Lab.Down)
		p.Hosts = c.Lab.Hosts()
	}
	hosts := make([]devcluster.Host, len(p.Hosts))
	for i, h := range p.Hosts {
		if hosts[i] = (devcluster.Host{IP: h.IP, Prefix: h.Prefix(), Dial: h.Dial, OwnPIDs: p.OwnPIDs}); p.Prefix != nil {
			hosts[i].Prefix = append(hosts[i].Prefix, p.Prefix(dir, roles[i], h)...)
		}
	}
	if c.World, err = devcluster.New(p.Bin, dir, p.Size, hosts...); err != nil {
		return nil, err
	}
	for i, h := range p.Hosts {
		c.hosts[c.Procs[i]] = h
	}
	return c, c.mountDisks()
}

func (c *Cluster) mountDisks() error {
	for _, p := range c.Procs {
		if bytes := c.plan.Disks[p.Role]; bytes > 0 {
			if err := faults.MountDisk(p.DataDir(), bytes); err != nil {
				return err
			}
			c.OnClose(func() error { return faults.Unmount(p.DataDir()) })
		}
	}
	return nil
}

// Run calls f with a cluster that is ready, and removes it afterwards.
func (p Plan) Run(ctx context.Context, f func(*Cluster) error) error {
	c, err := p.New()
	if err != nil {
		return err
	}
	if err = c.Start(ctx); err == nil {
		err = f(c)
	}
	return errors.Join(err, c.Close())
}

// Start starts the processes, and waits until every server sees them.
func (c *Cluster) Start(ctx context.Context) (err error) {
	if err := c.World.Start(); err != nil {
		return err
	}
	c.Told = func(server string, seen, all int) {
		c.plan.Tell.Tell("starting; "+server+" sees", float64(seen), float64(all), "processes")
	}
	c.APIs, err = c.Ready(ctx)
	c.API = c.APIs[RegionName(0)]
	return err
}

// OnClose adds to what Close does after the processes have ended, in reverse order.
func (c *Cluster) OnClose(f func() error) { c.closers = append(c.closers, f) }

// Close ends the processes, including frozen ones, and removes everything. If that fails, it leaves the folder.
func (c *Cluster) Close() (err error) {
	if c.World != nil {
		for _, p := range c.Procs {
			err = errors.Join(err, p.Send(syscall.SIGCONT))
		}
		err = errors.Join(err, c.World.Close())
	}
	for _, f := range slices.Backward(c.closers) {
		err = errors.Join(err, f())
	}
	if err != nil {
		return fmt.Errorf("%w; the logs are in %s", err, c.dir)
	} else if c.Keep {
		return nil
	}
	return os.RemoveAll(c.dir)
}

// Host returns where a process runs.
func (c *Cluster) Host(p *devcluster.Proc) lab.Host { return c.hosts[p] }

// Where returns the processes that selected accepts.
func (c *Cluster) Where(selected func(*devcluster.Proc) bool) []*devcluster.Proc {
	return slices.DeleteFunc(slices.Clone(c.Procs), func(p *devcluster.Proc) bool { return !selected(p) })
}

// In returns the processes of a role in a region, or in all if that is empty.
func (c *Cluster) In(region string, role starling.Role) []*devcluster.Proc {
	return c.Where(func(p *devcluster.Proc) bool { return p.Role == role && p.Region == cmp.Or(region, p.Region) })
}

// RegionName returns the name of a cluster's region i, counted from 0.
func RegionName(i int) string { return "r" + strconv.Itoa(i+1) }
