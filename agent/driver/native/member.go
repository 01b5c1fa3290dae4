package native

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	pollPause = 25 * time.Millisecond
	// listenTimeout is how long a process without a health check may take to listen.
	listenTimeout = time.Minute
	// otherPortsTimeout is how long a process that listens on one port may take for its others.
	otherPortsTimeout = 10 * time.Second
	// restoreTimeout is how long the next release waits for a process that has just been restored.
	restoreTimeout = 10 * time.Second
)

// member is one supervised process of a release, with its ports. It implements portHandler.
type member struct {
	*service
	driver *Driver
	spec   *driver.Spec
	part   driver.Part

	private map[string]int // its ports behind the proxy, by name; nil without one
	listens []uint16       // the ports that it is told to listen on
	checked uint16         // the port in listens at which the agent itself checks it, or 0

	copyPorts atomic.Pointer[map[string]int] // see driver.Part; they change with the count

	mustListen bool // on $PORT, although it has no health check; see succeedsServer

	joins []uint16 // the ports in listens on which the previous release listened when this process started

	// restoredAt is when it was started as an accepted release, as after a boot; zero if it was not.
	restoredAt time.Time

	reach reachability // behind the proxy
	freed sync.Once    // see freePorts

	gated     atomic.Bool // it gets no clients, because the previous release has them
	sharing   atomic.Bool // another release listens on its ports
	displaced atomic.Bool // the link "current" leads to the next release, whose code a restart might run
	retiring  atomic.Bool // the next release takes its ports, so a crash opens no standby socket

	listened atomic.Bool // it was seen listening on $PORT; see hasPort

	bindings atomic.Pointer[[]sockets.Binding] // where it listened when it last became healthy

	standbyMu sync.Mutex // orders admitClients and holdConnections
}

type startOptions struct {
	accepted bool                   // past its trial
	gated    bool                   // see member
	sharing  bool                   // see member
	held     map[string]proc.Kept   // processes that already run, by part
	shared   map[string]*sharedPort // where the previous release listens, by part
}

// holdsLonger returns how much longer than usual clients wait for a release's start. An ingress cannot repeat a request that
// it has sent, so its requests wait for as long as the start may take.
func holdsLonger(g *starling.Goal) time.Duration {
	if !g.Deploy.HasHosts() {
		return 0
	}
	return g.Deploy.StartLimit()
}

func isProxied(p *driver.Part) bool { return p.Goal.Deploy.Switch == starling.SwitchProxy }

func portList(ports map[string]int) []uint16 {
	var list []uint16
	for port := range maps.Values(ports) {
		list = append(list, uint16(port))
	}
	slices.Sort(list)
	return list
}

// publicPorts returns the ports at which clients reach a part.
func publicPorts(p *driver.Part) []uint16 {
	if isProxied(p) {
		return portList(p.Ports)
	}
	return slices.Compact(slices.Sorted(slices.Values(proc.PortsOf(p.Env.List())))) // env may set PORT too
}

func intersect(a, b []uint16) bool {
	return slices.ContainsFunc(a, func(port uint16) bool { return slices.Contains(b, port) })
}

func (d *Driver) startMember(spec *driver.Spec, part driver.Part, how startOptions) (*member, error) {
	held := how.held[part.Name]
	m := &member{driver: d, spec: spec, part: part, listens: publicPorts(&part), private: held.Private}
	if how.accepted && held.Process == nil {
		m.restoredAt = time.Now()
	}
	if held.Process == nil {
		d.Requests().Launching()
	}
	m.copyPorts.Store(&part.CopyPorts)
	m.gated.Store(how.gated)
	m.sharing.Store(how.sharing && !isProxied(&part))
	if s := how.shared[part.Name]; s != nil {
		m.joins = s.listening()
	}
	env, checkEnv, err := m.environments()
	if err != nil {
		m.freePorts()
		return nil, err
	}
	deploy := &part.Goal.Deploy
	c := serviceConfig{
		cmd: spec.Command(deploy, deploy.Run, env), out: applog.Labelled(part.Name, spec.Output), log: spec.LogOf(&part),
		check: spec.Checker(&part, checkEnv), deploy: deploy, kept: how.accepted, held: held.Process, ready: m.mayStart,
		crashed: spec.Crashed, ports: m,
		changed: spec.Changed,
	}
	c.cmd.Log, c.cmd.Limits = c.log, deploy.LimitsOrNone()
	if spec.Launcher != nil {
		_, forward := m.containerPorts()
		c.cmd = spec.Launcher.Service(c.cmd, deploy, forward)
	}
	if c.check != nil {
		m.setUpCheck(c.check, how.accepted)
	} else { // a release that a rollback restores may never have listened
		m.mustListen = m.succeedsServer() && m.mainPort() != 0 && !spec.Goal.EffectiveKind().GoesBack()
	}
	// The hooks run in spec.Tree. Sharing it keeps what a pre-hook leaves running, but a worker that finished would end the post-hook.
	if part.Main && !how.accepted && (m.hasPort() || len(deploy.Hooks.Post) == 0 || len(deploy.Hooks.Pre) > 0) {
		c.cmd.TreeID = spec.Tree
	}
	if d.conf.Keeper != nil {
		c.launch, c.backup = m.launchKept, m.launchBackup
	}
	if held.Process != nil && m.private != nil {
		m.setReadiness(held.Process, unchecked)
	}
	m.service = newService(c)
	if m.expect(0); !how.gated {
		d.proxies.swap(nil, members{m})
	}
	if err := m.start(); err != nil {
		d.proxies.swap(members{m}, nil)
		m.freePorts()
		return nil, err
	}
	if spec.Launcher != nil {
		go m.followHost()
	}
	go m.watchForListener()
	return m, nil
}

// awaitRestored gives a process that has just been restored the time to serve, so that the next release can start beside it.
func (m *member) awaitRestored(ctx context.Context) {
	for time.Since(m.restoredAt) < restoreTimeout {
		if now, _ := m.Status(); now != driver.Down || retry.Sleep(ctx, pollPause) != nil {
			return
		}
	}
}

// mayStart runs before each start of an accepted process. It waits while the link "current" leads to the next release,
// and then verifies the files.
func (m *member) mayStart(ctx context.Context) error {
	for m.displaced.Load() {
		if err := retry.Sleep(ctx, pollPause); err != nil {
			return err
		}
	}
	return m.spec.Verify(ctx)
}

// Stop stops the process, which must have no clients left, and frees its private ports.
func (m *member) Stop() {
	m.service.Stop()
	m.freePorts()
}

func (m *member) freePorts() {
	m.freed.Do(func() {
		for _, port := range m.private {
			m.driver.conf.Private.Free(port)
		}
	})
}

// Status is Problem, with the reason as text.
func (m *member) Status() (driver.Condition, string) {
	now, problem := m.Problem()
	return now, problem.String()
}

// Problem also considers the proxies in front of the process.
func (m *member) Problem() (driver.Condition, starling.Failure) {
	now, own := m.service.Problem()
	if now == driver.Up && m.private != nil {
		if problem := m.driver.proxies.health.problemOf(portList(m.part.Ports)); problem != "" {
			return driver.Down, starling.Failure{Summary: problem}
		}
	}
	return now, own
}

// retire suspends the process's checks, which might reach its successor, or resumes them.
func (m *member) retire(retiring bool) {
	if m.retiring.Store(retiring); m.check != nil {
		m.check.Suspended.Store(retiring)
	}
}

func (m *member) running() bool {
	p := m.runs.Load()
	return p != nil && !p.Ended()
}

// crashed implements portHandler. Connections wait once: a process that never becomes healthy again refuses them.
func (m *member) crashed(pause time.Duration) {
	if m.private != nil {
		m.driver.Requests().Launching()
		m.expectRestart(pause)
		m.driver.proxies.sync()
	}
	if bindings := m.bindings.Swap(nil); bindings != nil && !m.retiring.Load() {
		for _, b := range *bindings {
			m.driver.standby.open(b, 0)
		}
		m.driver.standby.expect(m.listens)
	}
}

// givenUp implements portHandler.
func (m *member) givenUp() {
	if m.private != nil {
		m.expect(proxy.HoldTimeout)
		m.driver.proxies.sync()
	}
	m.driver.standby.close(func(port uint16) bool { return slices.Contains(m.listens, port) })
}
