package fullcell

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/memnet"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

const (
	region       = "r1"
	serverCount  = 3
	rackMachines = 50 // a cell takes at most 32 racks
	bootSpread   = time.Second
	pollEvery    = 250 * time.Millisecond
	giveUpAfter  = 5 * time.Minute // of virtual time, for anything but a deployment
)

// cluster is one region with one cell. Only the goroutine of the steps changes it.
type cluster struct {
	config
	ctx     context.Context
	abort   context.CancelCauseFunc
	log     slog.Handler
	rng     *rand.Rand
	network *memnet.Network
	api     *client.Client
	truth   truth
	result  result

	ca                            *pki.CA
	gossipKey                     string
	upgradePrivate, upgradePublic []byte
	lastIP                        netip.Addr
	added                         map[starling.Role]int

	servers, machines []*host
	cache             *host
	releases          map[string][]release // by app, oldest first
}

// measure runs the steps until one fails.
func (conf config) measure(ctx context.Context, log slog.Handler, send func(message)) *result {
	c := &cluster{
		config: conf, log: log, rng: rand.New(rand.NewPCG(conf.Seed, 1)), lastIP: netip.MustParseAddr("10.0.0.0"),
		network: memnet.New(memnet.Config{BitsPerSecond: conf.bitsPerSecond(), Latency: conf.Latency, Loss: conf.Loss, Seed: conf.Seed}),
		added:   map[starling.Role]int{}, releases: map[string][]release{},
		truth:  truth{hosts: map[string]*host{}, failed: map[verdict]bool{}},
		result: result{Machines: conf.Machines, Broken: map[defect]int{}, Steps: map[string]*stepResult{}},
	}
	c.ctx, c.abort = context.WithCancelCause(ctx)
	plan := []step{{"start", (*cluster).start}, {"first", (*cluster).first}}
	for _, name := range c.Steps {
		plan = append(plan, steps[slices.Index(stepNames(), name)])
	}
	if c.Broken > 0 {
		at := slices.IndexFunc(append(slices.Clone(c.Steps), ""), func(name string) bool { return !keepsBroken(name) })
		plan = slices.Insert(plan, 2+at, step{"repair", (*cluster).repair})
	}
	for _, s := range plan {
		if err := c.runStep(s, send); err != nil {
			c.result.Error = fmt.Sprintf("step %s: %v", s.name, cmp.Or(context.Cause(c.ctx), err))
			break
		}
	}
	return &c.result
}

func (c *cluster) runStep(s step, send func(message)) error {
	out, began := &stepResult{}, time.Now()
	c.result.Steps[s.name] = out
	running, stop := context.WithCancel(c.ctx)
	var progress sync.WaitGroup
	progress.Go(func() {
		for err := error(nil); err == nil; err = retry.Sleep(running, pollEvery) {
			send(message{Step: s.name, VirtualS: time.Since(began).Truncate(time.Second).Seconds()})
		}
	})
	var before, after syscall.Rusage
	err := errors.Join(syscall.Getrusage(syscall.RUSAGE_SELF, &before), s.run(c, out), syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	stop()
	progress.Wait()
	out.VirtualS = time.Since(began).Seconds()
	out.CPUS = float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()) / 1e9
	c.truth.takeFailures(out)
	c.result.FalseFailures += out.FalseFailures
	figures, jsonErr := json.Marshal(out)
	slog.New(c.log).Info("step ended", "step", s.name, "figures", string(figures), "cache_copies", c.result.CacheCopies, "peak_memory_kib", after.Maxrss)
	return errors.Join(err, jsonErr)
}

// start boots the servers and the cache, and then all machines at once.
func (c *cluster) start(out *stepResult) (err error) {
	if err := c.createHosts(); err != nil {
		return err
	}
	c.powerOn(append([]*host{c.cache}, c.servers...))
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.servers[0].network.DialTCP(ctx, addr)
	}
	c.api, err = client.New(client.Config{Addr: "http://127.0.0.1:7470", HTTP: &http.Client{Transport: &http.Transport{DialContext: dial}}})
	if err != nil {
		return err
	}
	if _, err := c.await(pollEvery, func() error { return c.api.Ready(c.ctx) }); err != nil {
		return err
	}
	c.powerOn(c.machines)
	return c.awaitCounts(out)
}

func (c *cluster) createHosts() (err error) {
	if c.ca, err = pki.NewCA("bench", time.Now()); err != nil {
		return err
	}
	if c.upgradePrivate, c.upgradePublic, err = upgrade.NewKey(); err != nil {
		return err
	}
	key := starling.DigestOf(c.upgradePrivate)
	c.gossipKey = base64.StdEncoding.EncodeToString(key[:])
	add := func(role starling.Role, rack int) *host {
		h, addErr := c.addHost(role, rack)
		err = cmp.Or(err, addErr)
		return h
	}
	for range serverCount {
		c.servers = append(c.servers, add(starling.RoleServer, 0))
	}
	c.cache = add(starling.RoleCache, 0)
	for i := range c.Machines {
		c.machines = append(c.machines, add(starling.RoleMachine, 1+i/min(rackMachines, c.Machines/minMachines)))
	}
	return err
}

// await repeats a check until it passes, and returns the seconds that took.
func (c *cluster) await(every time.Duration, check func() error) (float64, error) {
	for began := time.Now(); ; {
		err := check()
		if err == nil {
			return time.Since(began).Seconds(), nil
		}
		if time.Since(began) >= giveUpAfter || retry.Sleep(c.ctx, every) != nil {
			return 0, fmt.Errorf("after %s: %w", giveUpAfter, err)
		}
	}
}

// awaitEach is await for a check that each host must pass once.
func (c *cluster) awaitEach(hosts []*host, every time.Duration, check func(*host) error) (float64, error) {
	return c.await(every, func() error {
		for ; len(hosts) > 0; hosts = hosts[1:] {
			if err := check(hosts[0]); err != nil {
				return fmt.Errorf("%s: %w", hosts[0].name, err)
			}
		}
		return nil
	})
}
