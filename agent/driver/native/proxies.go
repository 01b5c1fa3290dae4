package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/requests"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// proxyPrefix starts the name of a proxy's control socket in the app's directory. Its port follows.
// A proxy that has been replaced, but still has connections, keeps a socket with the suffix ".PID".
const proxyPrefix = "proxy-"

// proxies runs one proxy for each public port of an app, and tells it which processes get clients.
type proxies struct {
	conf   Config
	health *proxyHealth

	requests   *requests.Tracker
	reassigned atomic.Pointer[starling.Goal] // see Driver.Reassign

	mu     sync.Mutex
	ports  map[uint16]*publicPort
	routed map[*member]bool // the processes of the release that has the traffic, whether or not they can serve now
}

type publicPort struct {
	number  uint16
	client  proxy.Client
	launch  proxy.Launch
	routes  proxy.Routes
	release *starling.Goal // that was last routed to; nil: none yet
	sent    bool           // the proxy has routes
	adopted bool           // it still has the routes of the previous agent
	current bool           // it runs this agent's program
	unwatch context.CancelFunc
}

func newProxies(conf Config) *proxies {
	s := &proxies{conf: conf, health: newProxyHealth(conf), ports: map[uint16]*publicPort{}, routed: map[*member]bool{}}
	s.requests = requests.New(requests.Config{
		Take: s.takeTraffic, AccessLog: conf.AccessLog, Changed: s.health.changed, Excuses: conf.Excuses,
		BaselineFile: filepath.Join(conf.AppDir, "traffic.json"), Log: conf.Log,
	})
	return s
}

func (s *proxies) client(port uint16) proxy.Client {
	return proxy.Client(filepath.Join(s.conf.AppDir, proxyPrefix+strconv.Itoa(int(port))))
}

// proxySocket is the control socket of a proxy, which may have exited.
type proxySocket struct {
	proxy.Client
	port     uint16
	replaced bool
	pid      int // of a replaced one
}

// sockets lists the app's proxies, including those of an earlier agent.
func (s *proxies) sockets() (all []proxySocket) {
	entries, err := os.ReadDir(s.conf.AppDir)
	if !errors.Is(err, fs.ErrNotExist) {
		s.logFailure(err)
	}
	for _, e := range entries {
		name, isProxy := strings.CutPrefix(e.Name(), proxyPrefix)
		number, suffix, replaced := strings.Cut(name, ".")
		if port, err := strconv.ParseUint(number, 10, 16); isProxy && err == nil {
			pid, _ := strconv.Atoi(suffix) // zero for a successor whose start was interrupted
			all = append(all, proxySocket{proxy.Client(filepath.Join(s.conf.AppDir, e.Name())), uint16(port), replaced, pid})
		}
	}
	return all
}

// open makes sure that the ports of a part have proxies. One that already runs at the right address is kept.
func (s *proxies) open(p *driver.Part) error {
	if !isProxied(p) {
		return nil
	}
	if s.conf.Keeper == nil {
		return errNoKeeper
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, number := range p.Ports {
		port, address := uint16(number), net.JoinHostPort(p.Goal.Deploy.ListenAddress, strconv.Itoa(number))
		if known := s.ports[port]; known != nil && known.launch.Address == address {
			continue
		} else if known != nil {
			s.close(port)
		}
		public := &publicPort{number: port, client: s.client(port), routes: routesOf(p, name), launch: proxy.Launch{
			Program: s.conf.Keeper, Env: s.conf.KeeperEnv, App: filepath.Base(s.conf.AppDir), Address: address, Log: s.conf.LogFile, Scope: s.conf.Scope,
			Assets: s.conf.AssetsDir,
		}}
		if err := s.ensure(public); err != nil {
			return fmt.Errorf("start the proxy: %w", err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		s.ports[port], public.unwatch = public, cancel
		go s.watch(ctx, public)
	}
	return nil
}

func routesOf(p *driver.Part, port string) proxy.Routes {
	how := p.Goal.Deploy.ProxyProtocolOf(port)
	trusted, _ := how.TrustedNetworks() // servers have validated them; one that is unreadable is not trusted
	return proxy.Routes{
		Protocol: how.Protocol, ProxyProtocol: how.ProxyProtocol, HealthPath: proxy.HealthPath(p.Goal.Deploy.Health),
		Trusted: trusted, AcceptProxyProtocol: how.AcceptProxyProtocol, BufferBytes: how.BufferBytes(),
		AccessLog: how.AccessLog, AccessLogQuery: how.AccessLogQuery,
		Assets: port == "" && cmp.Or(p.Process, starling.MainProcess) == starling.MainProcess,
	}
}

// forget stops watching a port's proxy. The caller holds mu.
func (s *proxies) forget(port uint16) {
	if public := s.ports[port]; public != nil {
		public.unwatch()
		delete(s.ports, port)
		s.health.forget(port)
	}
}

// close ends the proxies of a port, if there are any. The caller holds mu.
func (s *proxies) close(port uint16) {
	s.forget(port)
	s.trackRelease()
	for _, socket := range s.sockets() {
		if socket.port != port {
			continue
		}
		if _, err := s.awaitAnswer(socket.Client, port); err == nil {
			s.requests.Collect()
			s.logUnlessGone(socket.Close())
		}
		if err := os.Remove(string(socket.Client)); !errors.Is(err, fs.ErrNotExist) {
			s.logFailure(err)
		}
	}
}

// keepOnly closes all other proxies of the app.
func (s *proxies) keepOnly(keep []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, socket := range s.sockets() {
		if !slices.Contains(keep, socket.port) {
			s.close(socket.port)
		}
	}
}

// finish makes all proxies refuse new clients, because the app stops, and waits for their requests until ctx ends.
// The caller has called leave, so nothing restarts them.
func (s *proxies) finish(ctx context.Context) {
	var finishing sync.WaitGroup
	for _, socket := range s.sockets() {
		finishing.Go(func() {
			err := socket.Finish(ctx)
			if err == nil { // a request on an idle connection must not reach a process that stops
				err = socket.Route(proxy.Routes{Protocol: starling.ProxyHTTP, FailFast: true})
			}
			if ctx.Err() == nil {
				s.logUnlessGone(err)
			}
		})
	}
	finishing.Wait()
}

// leave stops watching. The proxies keep their routes.
func (s *proxies) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for port := range s.ports {
		s.forget(port)
	}
	clear(s.routed)
	s.trackRelease()
}

// swap is trySwap for callers that cannot undo anything. The watcher repairs a proxy that has died.
func (s *proxies) swap(from, to members) { s.logFailure(s.trySwap(from, to)) }

// trySwap takes clients from some processes and gives them to others, in one step for each port.
func (s *proxies) trySwap(from, to members) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range from {
		delete(s.routed, m)
	}
	for _, m := range to.where(func(m *member) bool { return m.private != nil && !m.retiring.Load() }) {
		s.routed[m] = true
	}
	for _, public := range s.ports {
		err = errors.Join(err, s.send(public))
	}
	s.trackRelease()
	return err
}

// sync updates the routes after the readiness of a process has changed.
func (s *proxies) sync() { s.swap(nil, nil) }

// distrustRoutes makes adopted proxies get new routes at once, because theirs may lead to processes that are gone or must go.
func (s *proxies) distrustRoutes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, public := range s.ports {
		public.adopted = false
	}
}

// routesFor decides who gets the clients of a port, and says whether each of its processes has been checked. The caller holds mu.
func (s *proxies) routesFor(public *publicPort) (_ proxy.Routes, release *starling.Goal, known bool) {
	routes, backends, copies := public.routes, map[readiness][]string{}, map[int]string{}
	var restarting []string
	for m := range s.routed {
		for name, number := range m.part.Ports {
			if uint16(number) != public.number {
				continue
			}
			if g := s.releaseOf(m.spec.Goal); g.Supersedes(release) {
				release = g
			}
			state, addresses := m.readiness()
			routes = routesOf(&m.part, name)
			routes.HoldLonger = holdsLonger(m.spec.Goal)
			backends[state] = append(backends[state], addresses[name])
			if address := m.restartAddress(name); state == expected && address != "" {
				restarting = append(restarting, address)
			}
			if own := m.copyPorts.Load(); own != nil && (*own)[name] != 0 {
				copies[(*own)[name]] = addresses[name]
			}
		}
	}
	if routes.Backends = backends[ready]; len(routes.Backends) == 0 {
		routes.Backends = backends[lastResort]
	}
	slices.Sort(routes.Backends)
	slices.Sort(restarting)
	routes.Restarting = restarting
	routes.FailFast = len(backends) == 1 && len(backends[unavailable]) > 0 // without any process, a switch is under way
	if routes.Copies = nil; len(copies) > 0 {
		routes.Copies = copies
	}
	if len(routes.Backends) == 0 && !routes.FailFast { // a release that is starting has no traffic yet
		release = public.release
	}
	if release != nil {
		routes.Release, routes.Artifact = release.Deployment, release.Artifact
		routes.Restored = s.conf.Restores != nil && s.conf.Restores(release)
	}
	return routes, release, len(backends) > 0 && len(backends[unchecked]) == 0
}

// send tells a port's proxies their routes if those have changed. The caller holds mu.
func (s *proxies) send(public *publicPort) error {
	routes, release, known := s.routesFor(public)
	public.release = release
	if public.adopted = public.adopted && !known; public.adopted || public.sent && reflect.DeepEqual(routes, public.routes) {
		return nil
	}
	public.routes = routes
	err := public.client.Route(routes)
	if proxy.Gone(err) {
		if err = s.ensure(public); err == nil {
			err = public.client.Route(routes)
		}
	}
	for _, socket := range s.sockets() {
		if socket.port == public.number && socket.replaced {
			if _, err := s.awaitAnswer(socket.Client, socket.port); err == nil {
				s.logUnlessGone(socket.Route(routes))
			}
		}
	}
	public.sent = err == nil
	return err
}

// drain returns when no proxy has a request for one of these private ports, or when ctx ends.
func (s *proxies) drain(ctx context.Context, private map[string]int) {
	for asked := map[proxySocket]bool{}; ctx.Err() == nil; {
		s.mu.Lock() // a proxy that is replaced meanwhile keeps its requests, under another socket name
		sockets := slices.DeleteFunc(s.sockets(), func(socket proxySocket) bool { return asked[socket] })
		s.mu.Unlock()
		if len(sockets) == 0 {
			return
		}
		for _, socket := range sockets {
			asked[socket] = true
			for _, port := range private {
				if err := socket.Drain(ctx, port); ctx.Err() == nil {
					s.logUnlessGone(err)
				}
			}
		}
	}
}

func (s *proxies) logUnlessGone(err error) {
	if !proxy.Gone(err) {
		s.logFailure(err)
	}
}

func (s *proxies) logFailure(err error) {
	if err != nil {
		s.conf.Log.Error("cannot control the app's proxy", "error", err)
	}
}
