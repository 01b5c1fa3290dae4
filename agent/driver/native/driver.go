package native

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Config describes one app on one machine.
type Config struct {
	AppDir      string
	DataDir     string // the app's own data
	CurrentLink string // leads to the running release
	LogFile     string
	AssetsDir   string // of the app's assets.Store; empty: none
	// Keeper is the program that runs keepers and proxies. Nil: processes are children of the agent, and never overlap.
	Keeper    []string
	KeeperEnv []string
	Scope     proc.ScopeFunc // for keepers and proxies; nil: they get none
	Private   PrivatePorts
	// Changed is called when the proxies' health, errors or request counts have changed. It may be nil.
	Changed func()
	// AccessLog stores lines of the proxies' access log. Nil: they are dropped.
	AccessLog func(lines []byte)
	// Excuses is as in requests.Config.
	Excuses func(*starling.Goal) bool
	// Restores gives proxy.Routes.Restored for a release. It may be nil.
	Restores func(*starling.Goal) bool
	// StandbyWithoutCheck is how long connections wait for a process without a health check to listen. Zero: one minute.
	StandbyWithoutCheck time.Duration
	Log                 *slog.Logger
}

// PrivatePorts gives out the ports of processes behind the proxy. A port stays reserved while its process is down,
// so that clients cannot reach another app through it.
type PrivatePorts interface {
	Take() (int, error)
	Reserve(port int) // for the port of an adopted process
	Free(port int)
}

// Driver implements driver.Driver.
type Driver struct {
	driver.Files
	conf    Config
	standby *standby
	proxies *proxies
	served  map[string]int // see noteServed
}

// New returns the driver of an app. It touches nothing yet.
func New(conf Config) *Driver {
	return &Driver{conf: conf, standby: &standby{log: conf.Log}, proxies: newProxies(conf)}
}

// Start implements driver.Driver.
func (d *Driver) Start(_ context.Context, spec *driver.Spec) (driver.Instance, error) {
	g := &group{driver: d}
	err := d.preparePorts(spec.Parts)
	if err == nil {
		err = g.start(spec, spec.Parts, startOptions{accepted: spec.Accepted})
	}
	if err != nil {
		g.stopProcesses() // waiting connections stay, for the release that comes back
		return nil, err
	}
	return g, nil
}

// preparePorts starts the missing proxies of parts. It closes the proxies and standby sockets that neither
// they nor the processes that keep running can use.
func (d *Driver) preparePorts(parts []driver.Part, running ...members) error {
	var all, proxied []uint16
	for _, p := range append(slices.Concat(running...).parts(), parts...) {
		if all = append(all, publicPorts(&p)...); isProxied(&p) {
			proxied = append(proxied, publicPorts(&p)...)
		}
	}
	d.standby.close(func(port uint16) bool { return !slices.Contains(all, port) })
	d.proxies.keepOnly(proxied)
	d.standby.vacate(proxied)
	for _, p := range parts {
		if err := d.proxies.open(&p); err != nil {
			return driver.OfPart(p.Name, err)
		}
	}
	return nil
}

// Cleanup implements driver.Driver. Proxies and standby sockets stay, because the next release may use them.
func (d *Driver) Cleanup(how *starling.DeploySpec, spare ...uint64) error {
	if err := d.StopKeepers(how, spare...); err != nil {
		return err
	}
	all := proc.Tree{App: d.conf.AppDir, Spare: spare}
	n, err := all.End(proc.StopOf(how))
	all.LeaveCgroups()
	if n > 0 {
		d.conf.Log.Warn("stopped background processes left by the app", "processes", n)
	}
	return err
}

// StopKeepers stops what the app's keepers run, except those of the trees in spare.
func (d *Driver) StopKeepers(how *starling.DeploySpec, spare ...uint64) error {
	found, err := proc.FindKept(d.conf.AppDir, spare, d.conf.Log)
	var stopping sync.WaitGroup
	for _, k := range found {
		stopping.Go(func() { d.stopKept(k, how) })
	}
	stopping.Wait()
	return err
}

func (d *Driver) stopKept(k proc.Kept, how *starling.DeploySpec) {
	if err := k.Stop(proc.StopOf(specOfPart(how, k.Release.Part))); err != nil {
		d.conf.Log.Error("release did not stop", "error", err)
	}
}

// ClosePorts closes the app's proxies and standby sockets.
func (d *Driver) ClosePorts() {
	d.served = nil
	d.standby.close(func(uint16) bool { return true })
	d.proxies.keepOnly(nil)
}

// Leave ends the supervision of proxies and closes standby sockets, because the agent exits.
func (d *Driver) Leave() {
	d.standby.close(func(uint16) bool { return true })
	d.proxies.leave()
}

// HasProxy reports whether a proxy of this app owns a port.
func (d *Driver) HasProxy(port uint16) bool {
	ctx, cancel := context.WithTimeout(context.Background(), proxyAnswerTimeout)
	defer cancel()
	_, err := d.proxies.client(port).Status(ctx)
	return !proxy.Gone(err)
}

var errNoKeeper = errors.New(`switch = "proxy" needs an agent that runs keepers`)

// specOfPart returns the spec of a part, or that of the release if it has no such part. A changed drain restarts
// nothing, so the spec that a part was started with may be out of date.
func specOfPart(d *starling.DeploySpec, name string) *starling.DeploySpec {
	for _, p := range d.Parts() {
		if p.Name() == name {
			return &p.Deploy
		}
	}
	return d
}
