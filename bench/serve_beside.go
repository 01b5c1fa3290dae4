package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/agent/proxy"
)

const traefik = "traefik"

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
			traefik, "--entrypoints.web.address=" + at, "--providers.file.filename=" + routes,
			"--global.checknewversion=false", "--global.sendanonymoususage=false",
		}
	})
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
	server, probe := &sideServer{at, cmd}, loadClient{at: at, request: requestText(s.method(), at), fresh: true}
	for deadline := time.Now().Add(30 * time.Second); ; wait(ctx, 20*time.Millisecond) {
		err := probe.ask()
		if err == nil {
			return server, nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return nil, errors.Join(fmt.Errorf("%s does not answer at %s: %w", words[0], at, err), server.end())
		}
	}
}

func (s *sideServer) end() error {
	err := syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	_ = s.cmd.Wait() // it was killed
	return err
}

// measureIdle reads the resident memory of the proxies after the idle time. rival may be nil.
func (s *serving) measureIdle(ctx context.Context, res *ServeResult, rival *sideServer) (err error) {
	if !s.proxied() && rival == nil {
		return nil
	}
	s.Tell.Tell("waiting until the proxies are idle", 0, 0, "")
	if wait(ctx, s.Idle); ctx.Err() != nil {
		return ctx.Err()
	}
	if rival != nil {
		if res.TraefikIdleMB, _, _, err = residentMB(procPath(rival.cmd.Process.Pid, "status")); err != nil {
			return err
		}
	}
	if s.proxied() {
		res.ProxyIdleMB, err = proxyMB(s.agent.PID())
	}
	return err
}

// proxyMB returns the resident memory of the proxy that an agent has started.
func proxyMB(agent int) (float64, error) {
	children, err := childrenOf(procPath(agent, ""))
	if err != nil {
		return 0, err
	}
	for _, pid := range children {
		args, err := os.ReadFile(procPath(pid, "cmdline"))
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ESRCH) { // a keeper may just have ended
			return 0, err
		}
		if bytes.Contains(args, []byte("\x00"+proxy.Arg+"\x00")) {
			resident, _, _, err := residentMB(procPath(pid, "status"))
			return resident, err
		}
	}
	return 0, errors.New("the machine's agent has no proxy process")
}

func procPath(pid int, name string) string { return filepath.Join("/proc", strconv.Itoa(pid), name) }
