package native

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/internal/retry"
)

// proxyPrefix starts the name of a proxy's control socket in the app's directory. Its port follows.
const proxyPrefix = "proxy-"

// proxies runs one proxy for each public port of an app, and tells it which processes get clients.
type proxies struct {
	conf Config

	mu     sync.Mutex
	ports  map[uint16]*publicPort
	routed map[*member]map[string]string // the addresses of each process that gets clients, by port name
}

type publicPort struct {
	client  proxy.Client
	address string
	routes  proxy.Routes
	sent    bool // the proxy has routes
	unwatch context.CancelFunc
}

func newProxies(conf Config) *proxies {
	return &proxies{conf: conf, ports: map[uint16]*publicPort{}, routed: map[*member]map[string]string{}}
}

func (s *proxies) client(port uint16) proxy.Client {
	return proxy.Client(filepath.Join(s.conf.AppDir, proxyPrefix+strconv.Itoa(int(port))))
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
		if known := s.ports[port]; known != nil && known.address == address {
			continue
		}
		if status, err := s.client(port).Status(); err != nil || status.Address != address {
			s.close(port)
			if err := s.launch(port, address); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithCancel(context.Background())
		public := &publicPort{client: s.client(port), address: address, routes: routesOf(p, name), unwatch: cancel}
		s.ports[port] = public
		go s.watch(ctx, port, public)
	}
	return nil
}

func routesOf(p *driver.Part, port string) proxy.Routes {
	how := p.Goal.Deploy.ProxyProtocolOf(port)
	return proxy.Routes{Protocol: how.Protocol, ProxyProtocol: how.ProxyProtocol}
}

func (s *proxies) launch(port uint16, address string) error {
	_, err := s.client(port).Start(proxy.Launch{
		Program: s.conf.Keeper, Env: s.conf.KeeperEnv, App: filepath.Base(s.conf.AppDir), Address: address, Log: s.conf.LogFile,
		Scope: s.conf.Scope,
	})
	if err != nil {
		return fmt.Errorf("start the proxy: %w", err)
	}
	return nil
}

// watch starts a proxy again whenever it ends, until ctx does.
func (s *proxies) watch(ctx context.Context, port uint16, public *publicPort) {
	pause := retry.Backoff{Min: 50 * time.Millisecond, Max: 5 * time.Second}
	for {
		began := time.Now()
		if public.client.Watch(ctx); time.Since(began) > pause.Max {
			pause.Reset()
		}
		if pause.Wait(ctx) != nil {
			return
		}
		s.mu.Lock()
		if _, err := public.client.Status(); err != nil && ctx.Err() == nil {
			s.conf.Log.Error("the proxy exited; restarting it", "port", port)
			if err := s.launch(port, public.address); err != nil {
				s.conf.Log.Error("the app's port stays closed", "port", port, "error", err)
			}
			public.sent = false
			s.logFailure(s.send())
		}
		s.mu.Unlock()
	}
}

// close ends the proxy of a port, if there is one. The caller holds mu.
func (s *proxies) close(port uint16) {
	if public := s.ports[port]; public != nil {
		public.unwatch()
		delete(s.ports, port)
	}
	client := s.client(port)
	if _, err := client.Status(); err == nil {
		s.logFailure(client.Close())
	}
	if err := os.Remove(string(client)); !errors.Is(err, fs.ErrNotExist) {
		s.logFailure(err)
	}
}

// keepOnly closes all other proxies of the app, including those of an earlier agent.
func (s *proxies) keepOnly(keep []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := os.ReadDir(s.conf.AppDir)
	if !errors.Is(err, fs.ErrNotExist) {
		s.logFailure(err)
	}
	for _, e := range entries {
		number, isProxy := strings.CutPrefix(e.Name(), proxyPrefix)
		if port, err := strconv.ParseUint(number, 10, 16); isProxy && err == nil && !slices.Contains(keep, uint16(port)) {
			s.close(uint16(port))
		}
	}
}

// leave stops watching. The proxies keep their routes.
func (s *proxies) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, public := range s.ports {
		public.unwatch()
	}
	clear(s.ports)
	clear(s.routed)
}

// swap is trySwap for callers that cannot undo anything. The watcher repairs a proxy that has died.
func (s *proxies) swap(from, to members) { s.logFailure(s.trySwap(from, to)) }

// trySwap takes clients from some processes and gives them to others, in one step for each port.
func (s *proxies) trySwap(from, to members) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range from {
		delete(s.routed, m)
	}
	for _, m := range to.where(func(m *member) bool { return m.private != nil && !m.retiring.Load() }) {
		s.routed[m] = map[string]string{}
		for name, port := range m.private {
			s.routed[m][name] = localAddress(m.runs.Load(), uint16(port))
		}
	}
	return s.send()
}

// sync updates the routes after the health of a process has changed.
func (s *proxies) sync() { s.swap(nil, nil) }

// send tells each proxy its routes if they have changed. Unhealthy copies get clients only if no copy is healthy.
func (s *proxies) send() (err error) {
	for port, public := range s.ports {
		routes := public.routes
		var healthy, all []string
		for m, addresses := range s.routed {
			for name, number := range m.part.Ports {
				if uint16(number) != port {
					continue
				}
				routes, all = routesOf(&m.part, name), append(all, addresses[name])
				if now, _ := m.Status(); now == driver.Up {
					healthy = append(healthy, addresses[name])
				}
			}
		}
		if routes.Backends = healthy; len(healthy) == 0 {
			routes.Backends = all
		}
		slices.Sort(routes.Backends)
		if public.sent && routes.Protocol == public.routes.Protocol && routes.ProxyProtocol == public.routes.ProxyProtocol &&
			slices.Equal(routes.Backends, public.routes.Backends) {
			continue
		}
		failure := public.client.Route(routes)
		public.routes, public.sent, err = routes, failure == nil, errors.Join(err, failure)
	}
	return err
}

// drain returns when no proxy has a request for one of these private ports, or when ctx ends.
func (s *proxies) drain(ctx context.Context, private map[string]int) {
	s.mu.Lock()
	var clients []proxy.Client
	for _, public := range s.ports {
		clients = append(clients, public.client)
	}
	s.mu.Unlock()
	for _, client := range clients {
		for _, port := range private {
			if err := client.Drain(ctx, port); ctx.Err() == nil {
				s.logFailure(err)
			}
		}
	}
}

func (s *proxies) logFailure(err error) {
	if err != nil {
		s.conf.Log.Error("cannot control the app's proxy", "error", err)
	}
}
