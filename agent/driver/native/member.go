package native

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/health"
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
	checked uint16         // the one of listens at which the agent itself checks it, or 0

	copyPorts atomic.Pointer[map[string]int] // see driver.Part; they change with the count

	mustListen bool // on $PORT, although it has no health check; see succeedsServer

	joins []uint16 // the ones of listens on which the previous release listened when it started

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

// mayStart precedes each start of an accepted process.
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

// environment returns the process's variables. Behind a proxy it first chooses private ports.
func (m *member) environment() (proc.Env, error) {
	if !isProxied(&m.part) {
		return m.part.Env, nil
	}
	for _, port := range m.private {
		m.driver.conf.Private.Reserve(port)
	}
	if m.private == nil {
		m.private = map[string]int{}
		for name := range m.part.Ports {
			port, err := m.driver.conf.Private.Take()
			if err != nil {
				return nil, err
			}
			m.private[name] = port
		}
	}
	m.listens = portList(m.private)
	env, err := m.part.EnvWith(m.private)
	if err != nil && !m.spec.Accepted { // an accepted release runs with what there is
		return nil, err
	}
	return env, nil
}

func (m *member) launchKept(cmd proc.Command) (*proc.Process, error) {
	goal := m.part.Goal
	if goal.Deploy.PassesSockets() {
		for _, port := range m.listens {
			m.beforeBind(proc.PassedBinding(goal.Deploy.ListenAddress, port))
		}
	}
	cmd.BeforeBind = m.beforeBind
	return proc.StartKept(m.driver.conf.Keeper, cmd, m.keeperOrder())
}

// launchBackup starts a keeper that restarts the process after pause if the agent has gone by then.
func (m *member) launchBackup(cmd proc.Command, pause time.Duration) (*proc.Process, error) {
	if m.displaced.Load() || m.retiring.Load() {
		return nil, nil
	}
	order := m.keeperOrder()
	order.Backup, cmd.TreeID = pause, 0
	return proc.StartKept(m.driver.conf.Keeper, cmd, order)
}

func (m *member) keeperOrder() proc.KeeperOrder {
	conf, goal := &m.driver.conf, m.part.Goal
	logs := goal.Deploy.LogsOrDefault()
	return proc.KeeperOrder{
		Release: proc.KeptRelease{Generation: goal.Generation, Artifact: goal.Artifact, Part: m.part.Name},
		Restart: goal.Deploy.RestartOrDefault(), Worker: !m.hasPort(), With: conf.KeeperEnv, Scope: conf.Scope,
		Log: conf.LogFile, LogMax: int64(logs.MaxMB) << 20, Logs: logs.Files,
		ListenFDs: goal.Deploy.PassesSockets(), ListenAddress: goal.Deploy.ListenAddress,
		SharePorts: m.private == nil && setsReusePort(&goal.Deploy), Ours: m.driver.standby.inodes(), Private: m.private,
	}
}

// beforeBind keeps clients from a process that has yet to pass its check, and is about to listen at another address than the
// previous release. The kernel prefers 0.0.0.0 to [::], and a specific address to both, whatever steers the other sockets.
// It returns the standby sockets.
func (m *member) beforeBind(b sockets.Binding) []uint64 {
	standby, port := m.driver.standby, []uint16{b.At.Port()}
	if m.gated.Load() && slices.Contains(m.joins, port[0]) || m.steersCheck() && standby.holds(port) {
		all, err := sockets.Listeners(port[0])
		if err == nil && !slices.ContainsFunc(all, func(l sockets.Listener) bool { return l.At == b.At && l.V6 == b.V6 }) && standby.open(b, 0) {
			standby.expect(port)
		}
	}
	return standby.inodes()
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

// awaitListener waits until p listens on one of the ports, and returns where. It returns nothing once keepWaiting is false.
func awaitListener(ctx context.Context, p *proc.Process, ports []uint16, keepWaiting func() bool) ([]sockets.Group, error) {
	for {
		groups, err := sockets.GroupsOf(p.Pids(), ports)
		if err != nil || len(groups) > 0 || !keepWaiting() {
			return groups, err
		}
		if err := retry.Sleep(ctx, pollPause); err != nil {
			return nil, err
		}
	}
}

func within(d time.Duration) func() bool {
	deadline := time.Now().Add(d)
	return func() bool { return time.Now().Before(deadline) }
}

// awaitListening implements portHandler.
func (m *member) awaitListening(ctx context.Context, p *proc.Process) error {
	if m.check != nil || m.private != nil {
		return m.admitOnceListening(ctx, p)
	}
	waiting := within(m.driver.listenLimit())
	if err := m.admitOnceListening(ctx, p); err != nil {
		return err
	}
	return m.awaitMainPort(ctx, p, waiting)
}

// admitOnceListening lets clients in as soon as a process listens, if its check could end up waiting with them.
// Otherwise they wait until a check has passed.
func (m *member) admitOnceListening(ctx context.Context, p *proc.Process) error {
	deploy, standby := &m.part.Goal.Deploy, m.driver.standby
	switch {
	case m.private != nil:
		return m.awaitPrivateListener(ctx, p)
	case m.gated.Load() && m.checked == 0:
		return m.awaitAccepting(ctx)
	case m.gated.Load(), !standby.holds(m.listens):
		return nil
	}
	ports := m.listens
	if m.checked != 0 {
		ports = []uint16{m.checked}
	} else if deploy.Health == nil {
		standby.extend(ports, m.driver.listenLimit())
	}
	if longer := holdsLonger(m.spec.Goal); longer > 0 {
		standby.extend(m.listens, standbyTimeout+longer)
	}
	groups, err := awaitListener(ctx, p, ports, func() bool { return standby.holds(ports) })
	switch {
	case err != nil:
	case m.steersCheck() && standby.guards(groups):
		standby.uncover(groups)
	case !m.steersCheck() || !standby.coversExactly(groups):
		m.admitClients(p)
	}
	return err
}

// awaitAccepting stands in for a health check that cannot be directed at the process while the previous release shares its port.
// Listening proves nothing, because passed sockets do before the program has done anything.
func (m *member) awaitAccepting(ctx context.Context) error {
	if len(m.joins) == 0 {
		return nil
	}
	var last error
	timeout := listenTimeout
	if h := m.part.Goal.Deploy.Health; h != nil {
		timeout = h.Deadline.D()
	}
	for waiting := within(timeout); waiting(); {
		for _, port := range m.joins {
			second := starling.Duration(time.Second)
			probe := health.Checker{
				Spec:  starling.Health{TCP: localAddress(m.runs.Load(), port), Interval: second, Timeout: second, Deadline: second},
				Owner: &health.PortOwnerCheck{Pids: m.pids}, Shared: m.sharing.Load, PassedSockets: true,
			}
			if last = probe.Await(ctx); last == nil || ctx.Err() != nil {
				return last
			}
		}
	}
	return fmt.Errorf("it accepted no connection within %s: %w", timeout, errors.Unwrap(last))
}

// localAddress returns where this machine reaches a process on a port. Until it listens, that is the IPv4 loopback address.
func localAddress(p *proc.Process, port uint16) string {
	host := "127.0.0.1"
	if p != nil {
		groups, _ := sockets.GroupsOf(p.Pids(), []uint16{port}) // without any, the default stands
		for _, g := range groups {
			ip := g.At.Addr()
			if ip.String() == "127.0.0.1" || ip.IsUnspecified() && !g.IPv6Only() {
				host = "127.0.0.1"
				break
			}
			if host = ip.String(); ip.IsUnspecified() {
				host = "::1"
			}
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// healthy implements portHandler.
func (m *member) healthy(p *proc.Process) {
	if m.private != nil {
		return // see observeCheck
	}
	if !m.gated.Load() {
		m.admitClients(p)
	}
	bindings, _ := m.shareableListeners()
	m.bindings.Store(&bindings)
}

// admitClients gives p the connections at the standby sockets. If p is about to stop, they keep waiting for the next release.
func (m *member) admitClients(p *proc.Process) {
	m.standbyMu.Lock()
	defer m.standbyMu.Unlock()
	if !m.retiring.Load() {
		m.driver.standby.release(p, m.listens)
	}
}

// shareableListeners returns the addresses at which another socket can join the process's listeners.
func (m *member) shareableListeners() (bindings []sockets.Binding, groups []sockets.Group) {
	all, err := sockets.GroupsOf(members{m}.pids(), m.listens)
	if err != nil {
		m.log.Warn("cannot list the release's listeners; connections will be refused while it is down", "error", err)
	}
	for _, g := range all {
		if b, err := g.Binding(); err == nil { // else it does not share its port
			bindings, groups = append(bindings, b), append(groups, g)
		}
	}
	return bindings, groups
}

// exiting implements portHandler.
func (m *member) exiting() {
	if m.private != nil {
		m.withdraw()
		m.driver.proxies.sync()
	}
}

// finishRequests implements portHandler.
func (m *member) finishRequests(ctx context.Context) {
	if m.private != nil {
		m.drain(ctx, m.part.Goal.Deploy.DrainOrDefault())
	}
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
