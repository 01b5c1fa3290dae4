package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	socketFile       = "agent.sock" // in data_dir, for the agent's user and root
	reloadWithin     = time.Minute
	maxReloadedBytes = 1 << 20
)

// socketIn returns the socket's path through the directory's file descriptor, because the real path may exceed the
// 107-byte limit for sockets.
func socketIn(dir *os.File) string { return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), socketFile) }

// localListener keeps the folder open until the socket is removed from it.
type localListener struct {
	net.Listener
	dir *os.File
}

func (l localListener) Close() error { return errors.Join(l.Listener.Close(), l.dir.Close()) }

// listenLocally opens the socket of a data directory whose lock the caller holds.
func listenLocally(dataDir string) (net.Listener, error) {
	dir, err := os.Open(dataDir)
	if err != nil {
		return nil, err
	}
	name := socketIn(dir)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) { // a stale socket of a killed process
		return nil, errors.Join(err, dir.Close())
	}
	l, err := net.Listen("unix", name)
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	local := localListener{l, dir}
	if err := os.Chmod(name, 0o600); err != nil {
		return nil, errors.Join(err, local.Close())
	}
	return local, nil
}

// handler serves the agent's socket. Reloads use ctx, the process's context, so that a client's disconnect cannot
// interrupt one.
func (r *reloader) handler(ctx context.Context) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /reload", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(r.reload(ctx)) // fails only if the client has disconnected; the result is logged
	})
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, req *http.Request) {
		ready := agent.Readiness{Waiting: []string{"this agent does not have the machine role"}}
		if a := r.p.machine.Load(); a != nil {
			ready = a.Readiness(req.Context())
		}
		_ = json.NewEncoder(w).Encode(ready) // fails only if the client has disconnected
	})
	mux.HandleFunc("GET /network", func(w http.ResponseWriter, req *http.Request) {
		_ = json.NewEncoder(w).Encode(r.p.network(req.Context())) // fails only if the client has disconnected
	})
	return mux
}

// Reload requests a reload from the agent that runs in a data directory, and returns the result.
func Reload(ctx context.Context, dataDir string) (*Reloaded, error) {
	return askAgent[Reloaded](ctx, dataDir, http.MethodPost, "/reload")
}

// Readiness asks the agent that runs in a data directory whether its apps are healthy.
func Readiness(ctx context.Context, dataDir string) (*agent.Readiness, error) {
	return askAgent[agent.Readiness](ctx, dataDir, http.MethodGet, "/ready")
}

func askAgent[T any](ctx context.Context, dataDir, method, path string) (*T, error) {
	out, err := callSocket[T](ctx, dataDir, method, path)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nil, starling.Advise(fmt.Errorf("this user does not have permission to reach the agent in %s: %w", dataDir, fs.ErrPermission), "run this as the agent's user, or as root")
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return nil, starling.Advise(fmt.Errorf("no agent is responding in %s", dataDir),
			"start it, or wait until it has started; if it uses a different data_dir, pass that with --data-dir")
	case err != nil:
		return nil, fmt.Errorf("query the agent in %s: %w", dataDir, err)
	}
	return out, nil
}

func callSocket[T any](ctx context.Context, dataDir, method, path string) (*T, error) {
	dir, err := os.Open(dataDir)
	if err != nil {
		return nil, err
	}
	defer dir.Close() // only read
	name := socketIn(dir)
	c := http.Client{Timeout: reloadWithin, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", name)
		},
	}}
	req, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, nil)
	if err != nil {
		return nil, err
	}
	res, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	out := new(T)
	return out, json.NewDecoder(io.LimitReader(res.Body, maxReloadedBytes)).Decode(out)
}
