package serve

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

const (
	ownProxy = "starling"
	haproxy  = "haproxy"
	traefik  = "traefik"
)

// rivalProxy is a compared proxy, with its fields of the result.
type rivalProxy struct {
	name          string
	start         func(ctx context.Context, backend string) (*sideServer, error)
	server        *sideServer // nil until started
	served        *Served
	ratio, idleMB *float64
}

// rivalProxies returns the compared proxies, and adds them to res.
func (s *serving) rivalProxies(res *ServeResult) (rivals []rivalProxy) {
	if slices.Contains(s.Compare, haproxy) {
		res.HAProxy = new(Served)
		rivals = append(rivals, rivalProxy{
			name: haproxy, start: s.startHAProxy, served: res.HAProxy, ratio: &res.HAProxyRatio, idleMB: &res.HAProxyIdleMB,
		})
	}
	if slices.Contains(s.Compare, traefik) {
		res.Traefik = new(Served)
		rivals = append(rivals, rivalProxy{
			name: traefik, start: s.startTraefik, served: res.Traefik, ratio: &res.TraefikRatio, idleMB: &res.TraefikIdleMB,
		})
	}
	return rivals
}

// proxyProgram returns the command of a proxy. Debian installs HAProxy in /usr/sbin, which is only in root's PATH.
func proxyProgram(name string) string {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	return name
}

// sideServer is an HTTP server that runs without Starling, for comparison.
type sideServer struct {
	at  string
	cmd *exec.Cmd
}

// startDirect starts the program by itself.
func (s *serving) startDirect(ctx context.Context) (*sideServer, error) {
	return s.startSideServer(ctx, func(string) []string { return s.Command })
}

// startTraefik starts Traefik, with its default settings, in front of backend.
func (s *serving) startTraefik(ctx context.Context, backend string) (*sideServer, error) {
	routes := filepath.Join(filepath.Dir(s.dir), "traefik-routes.toml")
	text := fmt.Sprintf(`[http.routers.app]
rule = "PathPrefix(\"/\")"
service = "app"
[[http.services.app.loadBalancer.servers]]
url = "http://%s"
`, backend)
	if err := os.WriteFile(routes, []byte(text), 0o644); err != nil {
		return nil, err
	}
	return s.startSideServer(ctx, func(at string) []string {
		return []string{
			proxyProgram(traefik), "--entrypoints.web.address=" + at, "--providers.file.filename=" + routes,
			"--global.checknewversion=false", "--global.sendanonymoususage=false",
		}
	})
}

// startHAProxy starts HAProxy in front of backend, as one process without a log, and with its default threads and connection reuse.
func (s *serving) startHAProxy(ctx context.Context, backend string) (*sideServer, error) {
	config := filepath.Join(filepath.Dir(s.dir), "haproxy.cfg")
	text := fmt.Sprintf(`defaults
  mode http
  option forwardfor
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen app
  bind "127.0.0.1:${PORT}"
  server app %s
`, backend)
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		return nil, err
	}
	return s.startSideServer(ctx, func(string) []string { return []string{proxyProgram(haproxy), "-db", "-f", config} })
}

// startSideServer runs a command with a free port as $PORT, and waits until it answers a request there.
func (s *serving) startSideServer(ctx context.Context, command func(at string) []string) (*sideServer, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	if err := l.Close(); err != nil {
		return nil, err
	}
	at := l.Addr().String()
	words := command(at)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "PORT="+strconv.Itoa(l.Addr().(*net.TCPAddr).Port))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // as an app: the kernel may share the processors between sessions
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	server := &sideServer{at, cmd}
	if err := rig.Eventually(ctx, 20*time.Millisecond, 30*time.Second, newLoadClient(at, s.method(), true).ask); err != nil {
		return nil, errors.Join(fmt.Errorf("%s does not answer at %s: %w", words[0], at, err), server.end())
	}
	return server, nil
}

func (s *sideServer) end() error {
	err := syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	_ = s.cmd.Wait() // it was killed
	return err
}

// measureIdle reads the resident memory of the proxies after the idle time.
func (s *serving) measureIdle(ctx context.Context, res *ServeResult, rivals []rivalProxy) error {
	if !s.proxied() && len(rivals) == 0 {
		return nil
	}
	s.Tell.Tell("waiting until the proxies are idle", 0, 0, "")
	if retry.Sleep(ctx, s.Idle) != nil {
		return ctx.Err()
	}
	for _, r := range rivals {
		used, err := rig.UsageOfProcess(r.server.cmd.Process.Pid)
		if err != nil {
			return err
		}
		*r.idleMB = used.RssMB
	}
	if !s.proxied() {
		return nil
	}
	pid, err := proxyPID(s.agent.PID())
	if err != nil {
		return err
	}
	used, err := rig.UsageOfProcess(pid)
	res.ProxyIdleMB = used.RssMB
	return err
}

// proxyPID returns the process ID of the proxy that an agent has started.
func proxyPID(agent int) (int, error) {
	for _, pid := range proc.ChildrenOf(agent) {
		args, err := os.ReadFile(proc.File(pid, "cmdline"))
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ESRCH) { // a keeper may just have ended
			return 0, err
		}
		if bytes.Contains(args, []byte("\x00"+proxy.Arg+"\x00")) {
			return pid, nil
		}
	}
	return 0, errors.New("the machine's agent has no proxy process")
}

// pacedInterval is the time between requests while CPU time is measured.
const pacedInterval = time.Millisecond

// ProxyCPU is a proxy's own CPU time at 1,000 requests a second, with kept and with new connections.
type ProxyCPU struct {
	Kept RequestCPU `json:"kept"`
	New  RequestCPU `json:"new"`
}

// RequestCPU has medians over the rounds.
type RequestCPU struct {
	US   float64 `json:"us"`    // user and system time of all threads per request, in microseconds
	PerS float64 `json:"per_s"` // the achieved request rate, which is lower on a busy machine
}

// cpuSeries is the rounds of one proxy with one kind of connection.
type cpuSeries struct {
	at       string
	pid      int
	fresh    bool // a new connection for each request
	result   *RequestCPU
	us, perS []float64
}

// measureCPU measures the running proxies in alternating rounds. They must include HAProxy.
func (s *serving) measureCPU(ctx context.Context, res *ServeResult, rivals []rivalProxy) error {
	var all []cpuSeries
	add := func(at string, pid int) *ProxyCPU {
		cpu := new(ProxyCPU)
		all = append(all, cpuSeries{at: at, pid: pid, result: &cpu.Kept}, cpuSeries{at: at, pid: pid, fresh: true, result: &cpu.New})
		return cpu
	}
	res.CPU = map[string]*ProxyCPU{}
	for _, r := range rivals {
		res.CPU[r.name] = add(r.server.at, r.server.cmd.Process.Pid)
	}
	if s.proxied() {
		pid, err := proxyPID(s.agent.PID())
		if err != nil {
			return err
		}
		res.CPU[ownProxy] = add(s.appAt, pid)
	}
	for round := range s.Rounds {
		s.Tell.Tell("measuring CPU time", float64(round), float64(s.Rounds), "rounds")
		for i := range all {
			series := &all[(i+round)%len(all)] // rotate which series goes first
			if err := s.cpuRound(ctx, series); err != nil {
				return fmt.Errorf("measure the CPU time of the proxy at %s: %w", series.at, err)
			}
		}
	}
	for _, series := range all {
		*series.result = RequestCPU{US: rig.Median(series.us), PerS: rig.Median(series.perS)}
	}
	if own, rival := res.CPU[ownProxy], res.CPU[haproxy]; own != nil {
		res.HAProxyCPUKeptRatio, res.HAProxyCPUNewRatio = own.Kept.US/rival.Kept.US, own.New.US/rival.New.US
	}
	return nil
}

// cpuRound adds one round to series. A failed request is an error.
func (s *serving) cpuRound(ctx context.Context, series *cpuSeries) error {
	clients := make([]*loadClient, s.Clients)
	for i := range clients {
		clients[i] = newLoadClient(series.at, s.method(), series.fresh)
		defer clients[i].Close()
		if err := clients[i].ask(); err != nil { // kept connections are opened before the measurement
			return err
		}
	}
	before, err := processCPU(series.pid)
	if err != nil {
		return err
	}
	began := time.Now()
	requests, err := askPaced(ctx, clients, s.Round)
	if err != nil {
		return err
	}
	after, err := processCPU(series.pid)
	if err != nil {
		return err
	}
	series.us = append(series.us, float64((after-before).Microseconds())/float64(requests))
	series.perS = append(series.perS, float64(requests)/time.Since(began).Seconds())
	return nil
}

// askPaced gives a request to the next free client at each pacedInterval, and returns their number, which is at least 1.
// It skips intervals that it has missed, because requests in a burst cost a proxy less.
func askPaced(ctx context.Context, clients []*loadClient, duration time.Duration) (requests int, err error) {
	group, ctx := errgroup.WithContext(ctx)
	due := make(chan struct{})
	for _, c := range clients {
		group.Go(func() error {
			for range due {
				if err := c.ask(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	group.Go(func() error {
		defer close(due)
		for began := time.Now(); requests == 0 || time.Since(began) < duration; requests++ {
			select {
			case due <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			if err := sleepPrecisely(pacedInterval - time.Since(began)%pacedInterval); err != nil {
				return err
			}
		}
		return nil
	})
	err = group.Wait()
	return requests, err
}

// sleepPrecisely avoids Go's timers, which can be a millisecond late.
func sleepPrecisely(d time.Duration) error {
	left := unix.NsecToTimespec(d.Nanoseconds())
	for {
		if err := unix.Nanosleep(&left, &left); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// processCPU reads a process's CPU clock, which covers all its threads. /proc/PID/stat has a resolution of only 10 ms.
func processCPU(pid int) (time.Duration, error) {
	const schedulerTime = 2
	clock := ^int32(pid)<<3 | schedulerTime // the ID that clock_getcpuclockid(3) returns
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read the CPU clock of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}
